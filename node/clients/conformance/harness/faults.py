"""What the proxy can do to a request. A fault is middleware: it decides whether and when to forward."""

import asyncio
import json
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from . import grpc

MIN_REVISION_FIELDS = {"get_records": 3, "list_records": 6}


@dataclass
class Request:
    """A request that the proxy has seen."""

    operation: str
    actions: list[str]
    """The operation, or what each item of a batch does."""
    content: Any = field(repr=False)
    """The JSON body, query or Protobuf fields, without `wait_ms`, which a retry shortens."""
    incarnation: int
    token: str
    connection: int
    wait_ms: int
    state: str = "pending"
    """Then `served`, the reason of an injected rejection, or `abandoned` if the client got no response."""
    arrived: float = field(default_factory=time.monotonic)

    @property
    def is_json(self) -> bool:
        """Whether it came over HTTP/1.1 rather than gRPC."""
        return isinstance(self.content, dict)

    @property
    def min_revision(self) -> Any:
        """The revision of a follower read of records, or None."""
        name = "min_revision" if self.is_json else MIN_REVISION_FIELDS[self.operation]
        revision = dict(self.content).get(name)
        return None if revision is None else int(revision)

    def mentions(self, key: str) -> bool:
        """Return whether this ASCII text is anywhere in the content."""
        return key in str(self.content)


class Served(NamedTuple):
    """The store's response."""

    body: bytes
    is_json: bool


class Rejected(NamedTuple):
    """An error that the proxy sends in place of the store."""

    reason: str
    closes: bool = False
    """Whether an HTTP/1.1 connection is closed afterwards."""
    is_per_item: bool = False
    """Whether a batch of settles over HTTP/1.1 succeeds, with this error for each item."""
    is_html: bool = False
    """Whether the body is a reverse proxy's error page."""
    parameter: str = ""
    """The query parameter that the error calls unknown."""


class Status(NamedTuple):
    """The status codes of an error reason."""

    http: int
    grpc: int


STATUSES = {
    "COMPACTED": Status(410, 11),
    "INVALID_FIELD": Status(400, 3),
    "NOT_ALLOWED": Status(403, 7),
    "NOT_READY": Status(503, 14),
    "NO_LEADER": Status(503, 14),
    "OUTCOME_UNKNOWN": Status(504, 4),
    "QUEUE_FULL": Status(429, 8),
    "QUOTA": Status(429, 8),
    "TOKEN_EXPIRED": Status(401, 16),
    "TOKEN_INVALID": Status(401, 16),
    "TOO_LARGE": Status(413, 3),
    "WRONG_INCARNATION": Status(421, 9),
}

Response = Served | Rejected
Forward = Callable[[], Awaitable[Served]]
Fault = Callable[[Forward], Awaitable[Response]]


async def no_fault(forward: Forward) -> Response:
    """Forward the request."""
    return await forward()


async def reset(_: Forward) -> Response:
    """Reset the connection before the store acts."""
    raise ConnectionResetError


async def lose_response(forward: Forward) -> Response:
    """Reset the connection after the store has acted."""
    await forward()
    raise ConnectionResetError


async def drop(_: Forward) -> Response:
    """Neither forward nor respond."""
    return await asyncio.Future()


async def too_large(_: Forward) -> Response:
    """Respond as a reverse proxy does to a body over its limit."""
    return Rejected("TOO_LARGE", is_html=True)


async def unknown_api_version(_: Forward) -> Response:
    """Respond as a store of API version 1 does to every request of an HTTP client."""
    return Rejected("INVALID_FIELD", parameter="api_version")


def delay(seconds: float) -> Fault:
    """Respond late, as a slow store does."""

    async def fault(forward: Forward) -> Response:
        response, _ = await asyncio.gather(forward(), asyncio.sleep(seconds))
        return response

    return fault


def reject(reason: str, *, closes: bool = False, is_per_item: bool = False) -> Fault:
    """Respond with an error, without forwarding."""

    async def fault(_: Forward) -> Response:
        return Rejected(reason, closes, is_per_item)

    return fault


def edit(change: Callable[[Any], object], *appended: grpc.Field) -> Fault:
    """Change a JSON response in place, or append fields to a Protobuf one."""

    async def fault(forward: Forward) -> Response:
        body, is_json = await forward()
        if not is_json:
            return Served(body + grpc.encode(*appended), is_json)
        value = json.loads(body)
        change(value)
        return Served(json.dumps(value).encode(), is_json)

    return fault


class Gate:
    """Delays requests or responses until the case opens it."""

    def __init__(self) -> None:
        self.is_reached = False
        self.is_open = False

    def open(self) -> None:
        """Let everything pass from now on."""
        self.is_open = True

    async def _wait(self) -> None:
        self.is_reached = True
        while not self.is_open:  # noqa: ASYNC110  Another thread opens the gate.
            await asyncio.sleep(0.02)

    def before(self, then: Fault = no_fault) -> Fault:
        """Delay the request."""

        async def fault(forward: Forward) -> Response:
            await self._wait()
            return await then(forward)

        return fault

    async def after(self, forward: Forward) -> Response:
        """Delay the response."""
        response = await forward()
        await self._wait()
        return response
