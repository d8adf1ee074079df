"""Checks a new task against the store's limits, for callers that get no response from a store."""

import re
from collections.abc import Mapping
from typing import Any

from taskstore import clock, v1
from taskstore.errors import StoreError, error_for

from .queue_names import NAME_MAX, to_queue_name
from .tracing import TRACE_FIELDS
from .wire import with_start_time

ID_BYTES_MAX = 128
LEASE_MS_MIN = 100
DAYS_AHEAD_MAX = 3_650
TEXT_BYTES_MAX = {
    "id": ID_BYTES_MAX,
    "parent": ID_BYTES_MAX,
    "waits_with": ID_BYTES_MAX,
    "kind": v1.NEW_TASK_KIND_BYTES_MAX,
    "content_type": v1.NEW_TASK_CONTENT_TYPE_BYTES_MAX,
    "unique_key": v1.NEW_TASK_UNIQUE_KEY_BYTES_MAX,
    "group": v1.NEW_TASK_GROUP_BYTES_MAX,
}
NUMBERS_MAX = {
    "priority": v1.NEW_TASK_PRIORITY_MAX,
    "lease_ms": v1.NEW_TASK_LEASE_MS_MAX,
    "delay_ms": v1.NEW_TASK_DELAY_MS_MAX,
    "max_attempts": v1.NEW_TASK_ATTEMPTS_MAX,
    **dict.fromkeys(("not_before_ms", "timeout_ms", "expires_ms"), 2**64 - 1),
}


def invalid(field: str, bound: str, reason: str = "INVALID_FIELD") -> StoreError:
    """Return an error in the store's form."""
    return error_for(reason, f"{field} {bound}", {"field": field, "bound": bound})


def check_task(queue: str, body: Mapping[str, Any], payload_bytes: int) -> None:
    """Raise `StoreError` if the queue name or a field of a create is invalid."""
    if to_queue_name(queue) != queue:
        raise invalid("queue", f"must be 1 to {NAME_MAX} of A-Z a-z 0-9 _ . - and not start with . or -")
    _check_size("payload", payload_bytes, v1.NEW_TASK_PAYLOAD_BYTES_MAX)
    if body["id"] in (".", ".."):
        raise invalid("id", "must not be . or ..")
    for field, value in body.items():
        if value is not None and field not in {"payload", *TRACE_FIELDS}:
            _check_field(field, value)
    if (body.get("unique_running") or body.get("replace")) and not body.get("unique_key"):
        raise invalid("unique_key", "is required with unique_running or replace")
    if body.get("cleanup") and body.get("needs_success"):
        raise invalid("cleanup", "must not be combined with needs_success")
    for field in v1.TIMESTAMPS.values():
        if body.get(field, 0) > clock.time_ns() // 1_000_000 + DAYS_AHEAD_MAX * 86_400_000:
            raise invalid(field, f"must be at most {DAYS_AHEAD_MAX} days ahead")
    if 0 < body.get("expires_ms", 0) < with_start_time(body).get("not_before_ms", 0):
        raise invalid(
            "expires_ms", f"must not be before {'delay_ms' if body.get('delay_ms') else 'not_before_ms'}"
        )


def _check_field(field: str, value: object) -> None:
    if field in TEXT_BYTES_MAX:
        _check_text(field, value, TEXT_BYTES_MAX[field])
    elif field in NUMBERS_MAX:
        if isinstance(value, bool) or not isinstance(value, int):
            raise invalid(field, "must be an integer")
        if not 0 <= value <= NUMBERS_MAX[field]:
            raise invalid(field, f"must be 0 to {NUMBERS_MAX[field]}, got {value}")
        if field == "lease_ms" and 0 < value < LEASE_MS_MIN:
            raise invalid(field, f"must be 0 or at least {LEASE_MS_MIN}")
    elif field == "labels":
        if not isinstance(value, list | tuple):
            raise invalid(field, "must be a list")
        _check_size(field, len(value), v1.NEW_TASK_LABELS_MAX, "items")
        for label in value:
            _check_text(field, label, v1.NEW_TASK_LABELS_BYTES_MAX)
            if not label or "," in label:
                raise invalid(field, "must not be empty strings or contain commas")
    elif field not in {"unique_running", "replace", "needs_success", "cleanup"}:
        raise invalid(field, "is not a task option")
    elif not isinstance(value, bool):
        raise invalid(field, "must be true or false")


def _check_text(field: str, value: object, max_bytes: int) -> None:
    if not isinstance(value, str) or re.search(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]", value):
        raise invalid(field, "must be UTF-8 text without control characters")
    if len(value.encode()) > max_bytes:
        raise invalid(field, f"must be at most {max_bytes} bytes")


def _check_size(field: str, size: int, limit: int, unit: str = "bytes") -> None:
    if size > limit:
        raise invalid(field, f"must have at most {limit} {unit}, got {size}", "TOO_LARGE")
