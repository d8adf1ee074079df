"""How values of Python travel: payloads as bytes, times as milliseconds."""

from __future__ import annotations

import base64
import json
import os
import time
from datetime import datetime, timedelta, timezone
from typing import TYPE_CHECKING, Any, NamedTuple, TypeAlias

from taskstore.v1 import LENGTHS, STARTS

if TYPE_CHECKING:
    from collections.abc import Mapping

JSON_TYPE = "application/json"
_to_json, _to_ascii = (
    json.JSONEncoder(ensure_ascii=is_ascii, allow_nan=False, separators=(",", ":")).encode
    for is_ascii in (False, True)
)

Seconds: TypeAlias = float | timedelta


class FailedAttempt(NamedTuple):
    """When an attempt failed, and why."""

    time: datetime
    message: str


def encode(value: object) -> bytes:
    """Return bytes as they are, None as nothing, and anything else as JSON."""
    if value is None:
        return b""
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value)
    try:
        return _to_json(value).encode()
    except UnicodeEncodeError:
        # Names of files can have characters that UTF-8 lacks. JSON has an escape for them.
        return _to_ascii(value).encode()


def decode(data: bytes, content_type: str) -> Any:
    """Return what `encode` was given. Bytes that are no JSON stay bytes, whatever the content type says."""
    if not data:
        return None
    if is_json(content_type):
        try:
            return json.loads(data)
        except ValueError:
            pass
    return data


def is_json(content_type: str) -> bool:
    """Tell whether the content type is one of JSON."""
    essence = content_type.partition(";")[0].strip().lower()
    return essence in {JSON_TYPE, "text/json"} or essence.endswith("+json")


def to_base64(data: bytes) -> str:
    """Return the form that bytes have in a body."""
    return base64.b64encode(data).decode()


def milliseconds(length: Seconds) -> int:
    """Return a length of time as the store counts it."""
    seconds = length.total_seconds() if isinstance(length, timedelta) else length
    return round(seconds * 1_000)


def to_fields(options: Mapping[str, Any]) -> dict[str, Any]:
    """Return options as the fields of a request."""
    fields = dict(options)
    for name in LENGTHS.keys() & fields.keys():
        fields[LENGTHS[name]] = milliseconds(fields.pop(name))
    for name in STARTS.keys() & fields.keys():
        fields[STARTS[name]] = unix_ms(fields.pop(name))
    return fields


def to_options(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of an answer as options. Lengths of time are seconds."""
    options = dict(fields)
    for name, field in LENGTHS.items():
        if field in fields:
            options[name] = options.pop(field) / 1_000
    return options


def deadline_after(wait: Seconds | None) -> float:
    """Return the time of the monotonic clock at which a wait ends. One without a length never ends."""
    return float("inf") if wait is None else time.monotonic() + milliseconds(wait) / 1_000


def unix_ms(when: datetime | Seconds) -> int:
    """Return a moment, or a delay from now, as Unix time in milliseconds."""
    if isinstance(when, datetime):
        return round(when.timestamp() * 1_000)
    return time.time_ns() // 1_000_000 + milliseconds(when)


def moment(ms: int) -> datetime | None:
    """Return the time that the store gave, or None for 0."""
    return datetime.fromtimestamp(ms / 1_000, timezone.utc) if ms else None


def failed_attempts(errors: list[Any]) -> list[FailedAttempt]:
    """Read the JSON form of the errors of a task."""
    return [FailedAttempt(when, error["message"]) for error in errors if (when := moment(error["failed_ms"]))]


def new_id() -> str:
    """Return a new UUIDv7. The store refuses one that is a day old, because its task may be forgotten."""
    bits = time.time_ns() // 1_000_000 << 80 | int.from_bytes(os.urandom(10), "big")
    bits = bits & ~(0xF << 76) | 0x7 << 76  # version
    bits = bits & ~(0x3 << 62) | 0x2 << 62  # variant
    text = f"{bits:032x}"
    return f"{text[:8]}-{text[8:12]}-{text[12:16]}-{text[16:20]}-{text[20:]}"
