"""Parses broker and result backend URLs."""

import logging
import sys
from collections.abc import Mapping
from functools import cache
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, unquote, urlsplit

from taskstore.client.store import PRODUCER_DEADLINE_SECONDS
from taskstore.transport.settings import SETTING_NAMES, Settings

log = logging.getLogger("taskstore")

SCHEME = "taskstore"
LEASE_SECONDS = 30.0
DEADLINE_SECONDS = 30.0
REVOKE_SECONDS = 30 * 86_400.0
STORE_OPTIONS = SETTING_NAMES - {"endpoints"}
DURATION_DEFAULTS = {"lease": LEASE_SECONDS, "deadline": DEADLINE_SECONDS, "revoke_expires": REVOKE_SECONDS}
"""In seconds."""
OTHER_OPTIONS = frozenset(
    {"highest_first", "queue_order_strategy"}
    | {"body_encoding", "deadletter_queue", "global_keyprefix"}
    | {
        "callback",
        "connect_retries_timeout",
        "errback",
        "interval_max",
        "interval_start",
        "interval_step",
        "max_retries",
    }
)
"""Transport options that the channel, Kombu or Celery reads."""


class StoreUrl(NamedTuple):
    """A parsed broker or backend URL, merged with the transport options."""

    store: tuple[tuple[str, Any], ...]
    """Keyword arguments for `Store`."""
    lease: float
    """Lease duration of claimed tasks, in seconds."""
    deadline: float
    """How long a call is retried before Celery sees an error, in seconds."""
    revoke_expires: float
    """How long a revoke is stored, in seconds."""

    @classmethod
    def read(cls, url: str, options: Mapping[str, Any], *, is_broker: bool = False) -> StoreUrl:
        """Parse a URL. Query parameters override transport options of the same name.

        Unknown transport options only get a warning, because they may be left over from another broker.
        """
        parts = urlsplit(url.removeprefix(f"{SCHEME}+"))
        if parts.username or parts.password:
            message = "the URL must not contain a user or password; use token_file or certificate_file"
            raise ValueError(message)
        query = dict(parse_qsl(parts.query, keep_blank_values=True))
        unknown = query.keys() - STORE_OPTIONS - DURATION_DEFAULTS.keys()
        if unknown:
            known = ", ".join(sorted(STORE_OPTIONS | DURATION_DEFAULTS.keys()))
            message = f"the URL has an unknown option {min(unknown)!r}; valid options are {known}"
            raise ValueError(message)
        for name in options.keys() - STORE_OPTIONS - DURATION_DEFAULTS.keys() - OTHER_OPTIONS:
            _warn_once(name)
        given = {
            **{name: options[name] for name in options if name in STORE_OPTIONS | DURATION_DEFAULTS.keys()},
            **query,
        }
        if is_broker and not _is_worker_or_beat():
            given.setdefault("deadline", PRODUCER_DEADLINE_SECONDS)
        durations = {
            name: _seconds(name, given.pop(name, default)) for name, default in DURATION_DEFAULTS.items()
        }
        prefix = "" if parts.scheme == SCHEME else f"{parts.scheme}://"
        endpoints = tuple(f"{prefix}{host}" for host in parts.netloc.split(",") if host)
        # Only a bare `taskstore://` leaves the endpoints to the environment.
        if prefix or parts.netloc:
            given["endpoints"] = endpoints
        if parts.path:
            given["namespace"] = unquote(parts.path.strip("/"))
        Settings.find(**given)  # Validate now rather than on first use.
        return cls(tuple(sorted(given.items())), **durations)


@cache
def _warn_once(option: str) -> None:
    log.warning("ignoring the transport option %r, which TaskStore does not support", option)


def _is_worker_or_beat() -> bool:
    """Return whether this process is one in which a failed publish loses work, and no user is waiting."""
    return "celery.apps.worker" in sys.modules or "celery.apps.beat" in sys.modules


def _seconds(name: str, value: object) -> float:
    try:
        seconds = float(value)  # type: ignore[arg-type]
    except TypeError, ValueError:
        seconds = 0.0
    if not seconds > 0:
        message = f"{name} must be a positive number of seconds, but is {value!r}"
        raise ValueError(message)
    return seconds
