"""Rewords the store's messages about invalid fields for Python, where a duration is in seconds."""

import re
from datetime import UTC, datetime

from taskstore.v1 import OPTION_NAMES, TIMESTAMPS

_NAMES = OPTION_NAMES | {"since_ms": "after", "finished_from_ms": "since", "null": "None"}


def in_option_terms(detail: str) -> str:
    """Reword a message with the names of options, and with durations in seconds."""
    path, _, bound = detail.partition(" ")
    field = path.rpartition(".")[2]
    if field in _NAMES and bound.startswith("must") and "Unix time" not in bound:
        convert = _as_time if field in TIMESTAMPS.values() else _as_seconds
        bound = re.sub(r"\b([1-9]\d*)\b(?: ms)?", lambda number: convert(int(number[1])), bound)
    reworded = re.sub(r"\w+", lambda word: _NAMES.get(word[0], word[0]), f"{path} {bound}")
    return f"{reworded} (API field {field})" if field in _NAMES else reworded


def _as_seconds(ms: int) -> str:
    return f"{ms / 1_000:.15g} s"


def _as_time(ms: int) -> str:
    is_time = 1e11 <= ms < 1e14  # noqa: PLR2004
    return datetime.fromtimestamp(ms // 1_000, UTC).isoformat() if is_time else str(ms)
