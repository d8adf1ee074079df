"""Kombu's JSON extensions for values in headers and properties, such as UUIDs and datetimes."""

from typing import Any

from kombu.utils.json import JSONEncoder, object_hook

_to_json = JSONEncoder(separators=(",", ":"), ensure_ascii=False).encode


def encode(message: dict[str, Any]) -> bytes:
    """Return a message as a task's payload."""
    text: str = _to_json(message)
    return text.encode(errors="backslashreplace")  # A lone surrogate becomes its JSON escape.


def decode(parsed: Any) -> Any:
    """Restore the extended types in a payload that was parsed as plain JSON."""
    if isinstance(parsed, dict):
        return object_hook({name: decode(value) for name, value in parsed.items()})
    return [decode(item) for item in parsed] if isinstance(parsed, list) else parsed
