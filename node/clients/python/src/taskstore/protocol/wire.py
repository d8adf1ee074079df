"""Converts Python values to and from the wire: payloads are bytes, times are milliseconds."""

from __future__ import annotations

import base64
import dataclasses
import json
import os
from datetime import datetime, timedelta, timezone
from typing import TYPE_CHECKING, Any, NamedTuple, TypeAlias

from taskstore import clock
from taskstore.v1 import LENGTHS, STARTS

from .names import to_earlier_names

if TYPE_CHECKING:
    from collections.abc import Mapping

JSON_TYPE = "application/json"
BINARY_TYPES = (bytes, bytearray, memoryview)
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
    """Encode a payload: bytes unchanged, None as empty, and anything else as JSON.

    That includes pydantic models, and the responses of this package's calls.
    """
    if value is None:
        return b""
    if isinstance(value, BINARY_TYPES):
        return bytes(value)
    try:
        return _encode_json(value)
    except TypeError:
        return _encode_json(_to_plain(value, is_ours=False))


def _encode_json(value: object) -> bytes:
    try:
        return _to_json(value).encode()
    except UnicodeEncodeError:
        # File names can contain lone surrogates, which only JSON escapes can represent.
        return _to_ascii(value).encode()


encode_result = encode


def _to_plain(value: Any, *, is_ours: bool) -> object:
    if dataclasses.is_dataclass(value) and type(value).__module__.startswith("taskstore."):
        names = [field.name for field in dataclasses.fields(value) if field.compare]
        return {name: _to_plain(getattr(value, name), is_ours=True) for name in names}
    if hasattr(type(value), "model_dump"):
        return value.model_dump(mode="json", by_alias=True)
    if isinstance(value, dict):
        return {key: _to_plain(item, is_ours=is_ours) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_to_plain(item, is_ours=is_ours) for item in value]
    if is_ours and isinstance(value, datetime):
        return value.isoformat()
    return to_base64(value) if is_ours and isinstance(value, bytes) else value


def content_type_of(payload: object) -> str:
    """Return a payload's default content type."""
    return "" if isinstance(payload, BINARY_TYPES) else JSON_TYPE


def decode(data: bytes, content_type: str) -> Any:
    """Reverse `encode`. Invalid JSON is returned as bytes, whatever the content type."""
    if not data:
        return None
    if is_json(content_type):
        try:
            return json.loads(data)
        except ValueError:
            pass
    return data


def is_json(content_type: str) -> bool:
    """Return whether the content type is JSON."""
    essence = content_type.partition(";")[0].strip().lower()
    return essence in {JSON_TYPE, "text/json"} or essence.endswith("+json")


def to_base64(data: bytes) -> str:
    """Encode bytes for a JSON body."""
    return base64.b64encode(data).decode()


def milliseconds(length: Seconds) -> int:
    """Convert a duration to milliseconds."""
    seconds = length.total_seconds() if isinstance(length, timedelta) else length
    return round(seconds * 1_000)


def to_fields(options: Mapping[str, Any]) -> dict[str, Any]:
    """Convert keyword options to request fields."""
    fields = to_earlier_names(options)
    for name in list(fields):
        if name in LENGTHS:
            fields[LENGTHS[name]] = milliseconds(fields.pop(name))
        elif name in STARTS:
            fields[STARTS[name]] = unix_ms(fields.pop(name))
    return fields


def to_options(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Convert response fields to keyword options, with their earlier names and with durations in seconds."""
    options = dict(fields)
    for name, field in LENGTHS.items():
        if field in fields:
            options[name] = options.pop(field) / 1_000
    return options


def deadline_after(wait: Seconds | None) -> float:
    """Return a deadline on the monotonic clock. None means no deadline."""
    return float("inf") if wait is None else clock.monotonic() + milliseconds(wait) / 1_000


def unix_ms(when: datetime | Seconds) -> int:
    """Convert a time, or a delay from now, to Unix milliseconds."""
    if isinstance(when, datetime):
        return round(when.timestamp() * 1_000)
    return clock.time_ns() // 1_000_000 + milliseconds(when)


def moment(ms: int) -> datetime | None:
    """Convert Unix milliseconds to a datetime, and 0 to None."""
    return datetime.fromtimestamp(ms / 1_000, timezone.utc) if ms else None


def failed_attempts(errors: list[Any]) -> list[FailedAttempt]:
    """Parse the error history of a task."""
    return [FailedAttempt(when, error["message"]) for error in errors if (when := moment(error["failed_ms"]))]


def new_id() -> str:
    """Return a new UUIDv7. The store rejects one older than a day, as it may no longer deduplicate it."""
    bits = clock.time_ns() // 1_000_000 << 80 | int.from_bytes(os.urandom(10), "big")
    bits = bits & ~(0xF << 76) | 0x7 << 76  # version
    bits = bits & ~(0x3 << 62) | 0x2 << 62  # variant
    text = f"{bits:032x}"
    return f"{text[:8]}-{text[8:12]}-{text[12:16]}-{text[16:20]}-{text[20:]}"
