"""Converts Python values to and from the wire: payloads are bytes, times are milliseconds."""

import base64
import dataclasses
import json
import os
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple

from taskstore import clock
from taskstore.v1 import DURATIONS, TIMESTAMPS

JSON_TYPE = "application/json"
BINARY_TYPES = (bytes, bytearray, memoryview)
_to_json, _to_ascii = (
    json.JSONEncoder(ensure_ascii=is_ascii, allow_nan=False, separators=(",", ":")).encode
    for is_ascii in (False, True)
)

type Seconds = float | timedelta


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


def lifetime_ms(length: Seconds | None) -> int:
    """Convert a TTL or pause. The store takes 0 to mean forever, so one that has run out lasts 1 ms."""
    return 0 if length is None else max(milliseconds(length), 1)


def lease_ms(length: Seconds | None) -> int:
    """Convert a lease duration. None selects the default."""
    return 0 if length is None else positive("lease", milliseconds(length))


def positive(name: str, value: int) -> int:
    """Reject a given 0, which the store would take to mean the default or no limit."""
    if value <= 0:
        raise ValueError(f"{name} must be greater than 0; omit it for the default")
    return value


def to_fields(options: Mapping[str, Any]) -> dict[str, Any]:
    """Convert keyword options to request fields. None stays None."""
    fields = dict(options)
    for name, value in options.items():
        if name in DURATIONS:
            fields[DURATIONS[name]] = None if fields.pop(name) is None else milliseconds(value)
        elif name in TIMESTAMPS:
            fields[TIMESTAMPS[name]] = None if fields.pop(name) is None else unix_ms(value)
    return fields


def to_task_fields(options: Mapping[str, Any]) -> dict[str, Any]:
    """Convert task options to request fields."""
    fields = to_fields({name: value for name, value in options.items() if value is not None})
    if "delay_ms" in fields:
        if "not_before_ms" in fields:
            raise TypeError("give only one of delay and not_before")
        fields["delay_ms"] = max(fields["delay_ms"], 0)
    for field in "max_attempts", "timeout_ms", "lease_ms", "expires_ms":
        if isinstance(fields.get(field), int):
            positive(field.removesuffix("_ms"), fields[field])
    return fields


def to_options(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Convert response fields to keyword options, with durations in seconds."""
    options = dict(fields)
    for name, field in DURATIONS.items():
        if field in fields:
            options[name] = options.pop(field) / 1_000
    return options


def to_settings(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Convert the settings in a response to keyword options. A limit that is not set becomes None."""
    options = to_options(fields)
    return {name: value if isinstance(value, bool) else value or None for name, value in options.items()}


def with_start_time(task: Mapping[str, Any]) -> dict[str, Any]:
    """Replace a new task's delay with the time at which it ends, as the store would."""
    fields = dict(task)
    if delay_ms := fields.pop("delay_ms", 0):
        fields["not_before_ms"] = unix_ms(delay_ms / 1_000)
    return fields


def to_query(filters: Mapping[str, Any]) -> dict[str, object]:
    """Convert filter fields to query parameters. An empty one stays, so that the store rejects it."""
    query = {name: value or "" for name, value in filters.items()}
    return {name: ",".join(value) if isinstance(value, list) else value for name, value in query.items()}


def flags(**given: bool) -> dict[str, object]:
    """Return the flags that are set, for a body or a query."""
    return {name: True for name, is_set in given.items() if is_set}


def to_list(given: str | Iterable[str]) -> list[str]:
    """Convert one name or several to a list. Any empty value becomes an empty list."""
    if not given:
        return []
    return [given] if isinstance(given, str) else list(given)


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
    return datetime.fromtimestamp(ms / 1_000, UTC) if ms else None


def failed_attempts(errors: list[Any]) -> list[FailedAttempt]:
    """Parse the error history of a task."""
    return [FailedAttempt(when, error["message"]) for error in errors if (when := moment(error["failed_ms"]))]


def new_id() -> str:
    """Return a new UUIDv7. The store rejects one older than a day, as it may no longer deduplicate it.

    `uuid.uuid7` would read a clock that a test may have frozen.
    """
    bits = clock.time_ns() // 1_000_000 << 80 | int.from_bytes(os.urandom(10), "big")
    bits = bits & ~(0xF << 76) | 0x7 << 76  # version
    bits = bits & ~(0x3 << 62) | 0x2 << 62  # variant
    text = f"{bits:032x}"
    return f"{text[:8]}-{text[8:12]}-{text[12:16]}-{text[16:20]}-{text[20:]}"
