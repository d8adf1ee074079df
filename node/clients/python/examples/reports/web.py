"""The web app: accepts a CSV file of sales, and returns the report once a worker has built it."""

from flask import Flask, request
from flask.typing import ResponseReturnValue

from taskstore import Store, TaskFailedError, TaskNotFoundError

app = Flask(__name__)
store = Store()


@app.post("/reports")
def order() -> ResponseReturnValue:
    """Enqueue the report and return immediately."""
    report = store.create("reports", {"csv": request.get_data(as_text=True)}, max_attempts=3)
    return {"id": report.id}, 202


@app.get("/reports/<report>")
def show(report: str) -> ResponseReturnValue:
    """Long-poll for the result."""
    try:
        return {"sales": store.result(report, timeout=10)}
    except TimeoutError:
        return {"state": "in progress"}, 202
    except TaskFailedError as error:
        return {"error": error.task.error.splitlines()[0]}, 422
    except TaskNotFoundError:
        return {"error": "there is no such report"}, 404
