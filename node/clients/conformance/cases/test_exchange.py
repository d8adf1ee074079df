"""Every client reads what every other client writes."""

import base64
import json
from typing import Any

from harness.case import Case
from harness.driver import as_json

BEYOND_DOUBLES = [2**53 + 1, 2**63 - 1, -(2**63)]
VALUES = ["", 0, False, [], {}, -0.5, 1e300, 2**53 - 1, '\0"\\\n\u2028<&>', {"é": [None, {"😀": 1}]}]
BYTES = [b"", bytes(range(256)), b"\xff\xfe", json.dumps(BEYOND_DOUBLES).encode()]
CHUNK = 80_000
"""This many characters fit in a payload even if a client escapes them all."""


def content(data: dict[str, str]) -> tuple[bool, Any]:
    """Return the value of data in a form that ignores JSON's formatting, but tells 0 from false."""
    value = json.loads(data["json"]) if "json" in data else base64.b64decode(data["bytes"])
    return isinstance(value, bool), value


def test_payloads_and_results_round_trip(case: Case, client: str, consumer: str) -> None:
    # JavaScript reads JSON numbers as doubles, so it exchanges larger ones only as bytes.
    numbers = [] if "typescript" in {client, consumer} else [BEYOND_DOUBLES]
    producer = case.start(client)
    for kind, payloads in {
        "json": [as_json(value) for value in [*VALUES, *numbers]],
        "bytes": [{"bytes": base64.b64encode(value).decode()} for value in BYTES],
    }.items():
        worker = case.start(consumer)
        worker.work(queue=kind, as_=kind)
        for payload in payloads:
            task_id = producer.call("create", queue=kind, payload=payload)["id"]
            assert content(worker.until_event("started", id=task_id)["payload"]) == content(payload)
            assert content(producer.call("result", queue=kind, id=task_id, as_=kind)) == content(payload)


def test_all_of_unicode(case: Case, client: str, consumer: str) -> None:
    text = "".join(chr(code) for code in range(0x110000) if not 0xD800 <= code <= 0xDFFF)
    producer, reader = case.start(client), case.start(consumer)
    for start in range(0, len(text), CHUNK):
        chunk = text[start : start + CHUNK]
        producer.call("create", payload=as_json(chunk))
        (task,) = reader.claim()
        is_equal = json.loads(task["payload"]["json"]) == chunk  # Pytest would take minutes to show a diff.
        assert is_equal, f"the characters from U+{ord(chunk[0]):04X} have changed"
