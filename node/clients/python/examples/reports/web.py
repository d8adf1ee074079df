"""The web side: it takes a CSV file with sales, and shows the report once a worker has made it."""

from flask import Flask, request
from flask.typing import ResponseReturnValue

from taskstore import Store, TaskFailedError, TaskNotFoundError

app = Flask(__name__)
store = Store()


@app.post("/reports")
def order() -> ResponseReturnValue:
    """Create the task. The browser need not wait for the work."""
    report = store.create("reports", {"csv": request.get_data(as_text=True)}, attempts_max=3)
    return {"id": report.id}, 202


@app.get("/reports/<report>")
def show(report: str) -> ResponseReturnValue:
    """Wait for the result for a while."""
    try:
        return {"sales": store.result(report, timeout=10)}
    except TimeoutError:
        return {"state": "in work, ask again"}, 202
    except TaskFailedError as error:
        return {"error": error.task.error.splitlines()[0]}, 422
    except TaskNotFoundError:
        return {"error": "there is no such report"}, 404
