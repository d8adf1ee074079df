"""Waiting for events."""

import time
from collections.abc import Callable

TIMEOUT = 120.0
"""Upper limit for any wait, in seconds."""


def until[T](find: Callable[[], T | None], what: str) -> T:
    """Poll until `find` returns a true value, and return it."""
    deadline = time.monotonic() + TIMEOUT
    while not (found := find()):
        assert time.monotonic() < deadline, f"timed out after {TIMEOUT:.0f} s waiting for {what}"
        time.sleep(0.03)
    return found
