"""The example app, with its worker as a process of its own."""

import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import Member, WorkerProcess

REPORTS = Path(__file__).parents[1] / "examples/reports"


def test_reports_example_end_to_end(
    member: Member, namespace: str, program: Callable[[str], WorkerProcess], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TASKSTORE_ENDPOINTS", member.endpoint)
    monkeypatch.setenv("TASKSTORE_NAMESPACE", namespace)
    monkeypatch.syspath_prepend(str(REPORTS))
    program((REPORTS / "worker.py").read_text())
    import web  # noqa: PLC0415

    browser = web.app.test_client()

    def report(csv: str) -> tuple[int, object]:
        order = browser.post("/reports", data=csv)
        assert order.status_code == 202
        auth_header = browser.get(f"/reports/{order.get_json()['id']}")
        return auth_header.status_code, auth_header.json

    assert report("customer,amount\nAda,3\nGrace,4\nAda,5\n") == (200, {"sales": {"Ada": 8, "Grace": 4}})
    assert report("customer,amount\nAda,three\n") == (422, {"error": "line 2 has no customer and amount"})
    assert browser.get("/reports/unknown").status_code == 404
    web.store.close()
    del sys.modules["web"]
