"""Reads the URLs of brokers and result backends."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import parse_qsl, unquote, urlsplit

from taskstore.transport.settings import SETTING_NAMES, Settings

if TYPE_CHECKING:
    from collections.abc import Mapping

SCHEME = "taskstore"
LEASE_SECONDS = 30.0
DEADLINE_SECONDS = 30.0
STORE_OPTIONS = SETTING_NAMES - {"endpoints"}
"""Options that say how to reach a store."""
DURATION_DEFAULTS = {"lease": LEASE_SECONDS, "deadline": DEADLINE_SECONDS}
"""Options that are seconds, with their defaults."""


class StoreUrl(NamedTuple):
    """Where a store is, and how Celery uses it."""

    store: tuple[tuple[str, Any], ...]
    """Arguments for a client."""
    lease: float
    """Length of the leases of tasks that a worker has."""
    deadline: float
    """How long a call is tried again before Celery gets an error."""

    @classmethod
    def read(cls, url: str, options: Mapping[str, Any]) -> StoreUrl:
        """Read a URL. Its query has the same names as the options, and comes first.

        Options of other brokers may stay in the settings of an app, so unknown ones are left out.
        """
        parts = urlsplit(url.removeprefix(f"{SCHEME}+"))
        if parts.username or parts.password:
            message = (
                "the URL of a store has no user and password: certificate_file and key_file say who you are"
            )
            raise ValueError(message)
        query = dict(parse_qsl(parts.query, keep_blank_values=True))
        unknown = query.keys() - STORE_OPTIONS - DURATION_DEFAULTS.keys()
        if unknown:
            known = ", ".join(sorted(STORE_OPTIONS | DURATION_DEFAULTS.keys()))
            message = f"the URL of a store has an unknown option {min(unknown)!r}; there are {known}"
            raise ValueError(message)
        given = {
            **{name: options[name] for name in options if name in STORE_OPTIONS | DURATION_DEFAULTS.keys()},
            **query,
        }
        durations = {
            name: _seconds(name, given.pop(name, default)) for name, default in DURATION_DEFAULTS.items()
        }
        prefix = "" if parts.scheme == SCHEME else f"{parts.scheme}://"
        endpoints = tuple(f"{prefix}{host}" for host in parts.netloc.split(",") if host)
        if endpoints:
            given["endpoints"] = endpoints
        if parts.path.strip("/"):
            given["namespace"] = unquote(parts.path.strip("/"))
        Settings.find(**given)  # Raises the errors that a client would raise later.
        return cls(tuple(sorted(given.items())), durations["lease"], durations["deadline"])


def _seconds(name: str, value: object) -> float:
    try:
        seconds = float(value)  # type: ignore[arg-type]
    except (TypeError, ValueError):
        seconds = 0.0
    if not seconds > 0:
        message = f"{name} must be a number of seconds above 0, and is {value!r}"
        raise ValueError(message)
    return seconds
