"""Retries and failover.

Every request is idempotent: a create by its task id, a claim by its claim id, a settle by its lease token.
The ids are set before the first attempt, so a request with an unknown outcome can be retried on any member.

The logic does no I/O. Generators yield each slot request, attempt or delay and receive the response, so that
`Store` and `AsyncStore` behave the same.

A client cannot tell a dead member from a slow one. So it resends a small request early, but keeps the overdue
attempt open, and falls back on its response.
"""

import json
import logging
import math
import random
import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Generator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum, auto
from http import HTTPStatus
from typing import Any, NamedTuple
from urllib.parse import urlencode

from taskstore import clock
from taskstore.errors import (
    ApiVersionError,
    NotAllowedError,
    OutcomeUnknownError,
    StoreError,
    UnavailableError,
    error_for,
)
from taskstore.protocol.wire import new_id
from taskstore.task import FINISHED

from .auth import auth_header
from .slots import CALLS, CLAIMS, PROBES, READS, RENEWALS, TRANSACTIONS, Lane, SlotRequest
lazy from .coalescer import Call

log = logging.getLogger("taskstore")
to_json = json.JSONEncoder(ensure_ascii=False, allow_nan=False).encode
from_json = json.JSONDecoder().decode

VERSION_QUERY = {"api_version": 2}
"""Makes a store with other field names reject the request, so that neither side misreads the other."""
_VERSION_SUFFIX = f"?{urlencode(VERSION_QUERY)}"
INCARNATION_HEADER = "taskstore-incarnation"
SUCCESSFUL = range(200, 300)
NOT_SERVING = frozenset({HTTPStatus.MISDIRECTED_REQUEST, HTTPStatus.SERVICE_UNAVAILABLE})
ATTEMPT_SECONDS = 5.0
"""Timeout of one attempt before failing over. Capped at half of the deadline."""
SHORT_ATTEMPT_SECONDS = 2.0
"""When a small request is resent. By then a frozen leader has a successor."""
SLOW_STORE_SECONDS = 60.0
"""How long there are no short attempts after a late response."""
MOVE_INTERVAL_SECONDS = 5.0
"""Minimum interval between moves away from an unhealthy member, since all may be unhealthy."""
SMALL_REQUEST_BYTES = 64 << 10
SMALL_POSTS = (
    "/tasks",
    ":batch",
    ":claim",
    ":extend",
    ":complete",
    ":fail",
    ":release",
    ":settle",
    ":write",
    "/records:get",
)
"""The calls that need only one commit or lookup. Bulk actions and searches can take seconds."""
TASK_PATH = re.compile(r"/v1/namespaces/[^/]+/tasks/[^/]+")
REQUEST_BYTES_MAX = 8 << 20
"""The store closes the connection without a response if a request is larger."""
BACKOFF_SECONDS_MIN = 0.02
BACKOFF_SECONDS_MAX = 0.5
BACKOFF_SCALE_BYTES = 128 << 10
"""An overloaded member still receives the requests that it rejects, so their backoff grows with size."""
BACKOFF_SCALE_MAX = 8
WARN_AFTER_SECONDS = 1.0
"""A request that is still failing after this long logs one warning."""


class Request(NamedTuple):
    """A request to any member.

    `wait` is the long-poll time, and `seconds` an optional shorter deadline, both in seconds.
    """

    method: str
    path: str
    body: Mapping[str, object] | None = None
    query: Mapping[str, object] | None = None
    wait: float = 0.0
    seconds: float = float("inf")
    mutates: bool = True
    in_doubt: bool = False
    """Whether an earlier request with the same change may have taken effect."""
    is_fast_path: bool = False
    """Whether it gets only one attempt."""
    on_overdue: Callable[[], None] | None = None
    """Called before it waits for a late response."""

    @property
    def lane(self) -> Lane:
        """The lane whose slots the request uses."""
        if self.is_fast_path:
            return PROBES
        if not self.wait:
            return RENEWALS if self.path.endswith(":extend") else CALLS
        if self.path.endswith(":claim"):
            return CLAIMS
        return TRANSACTIONS if self.path.endswith(":write") else READS

    def is_small(self, content: bytes | None) -> bool:
        """Return whether it is a small write or a single read, which a healthy store serves at once."""
        if self.wait:
            return False
        if content is None:
            return self.method == "GET" and TASK_PATH.fullmatch(self.path) is not None
        return len(content) < SMALL_REQUEST_BYTES and self.path.endswith(SMALL_POSTS)

    def encode(self, wait: float, *, is_shortened: bool = False) -> tuple[str, bytes | None]:
        """Return the path and body. A retry long-polls only for the remaining time."""
        wait_ms = {"wait_ms": round(wait * 1_000)} if self.wait else {}
        if self.body is None:
            # Frequent polls of a task must not each fetch its payload.
            view = {"view": "BASIC"} if is_shortened else {}
            query = {**VERSION_QUERY, **(self.query or {}), **wait_ms, **view}
            return f"{self.path}?{urlencode(query)}", None
        text = to_json({**self.body, **wait_ms} if wait_ms else self.body)
        try:
            content = text.encode()
        except UnicodeEncodeError as error:
            found = text[max(error.start - 40, 0) : error.end + 1]
            message = f"text outside payloads, results and values must be valid UTF-8: {found!r}"
            raise ValueError(message) from None
        if len(content) > REQUEST_BYTES_MAX:
            detail = f"the request has {len(content)} bytes, but the limit is {REQUEST_BYTES_MAX}"
            raise error_for("TOO_LARGE", detail)
        return self.path + _VERSION_SUFFIX, content


class Attempt(NamedTuple):
    """One attempt at a request, addressed to one member."""

    method: str
    member: str
    """Base URL of the member."""
    path: str
    content: bytes | None
    headers: dict[str, str]
    timeout: float
    """Inactivity timeout in seconds."""
    end: float
    """Deadline on the monotonic clock."""
    overdue_end: float = 0.0
    """If it times out before this time, it stays open until then, as an `Overdue`."""

    @property
    def url(self) -> str:
        """The full URL."""
        return self.member + self.path


class Response(NamedTuple):
    """An HTTP response."""

    status: int
    headers: Mapping[str, str]
    content: bytes

    @property
    def is_not_serving(self) -> bool:
        """Whether to close the connection, so that a Service can route the next one to another member."""
        return self.status in NOT_SERVING


class TransportFailure(Enum):
    """Why an attempt got no response."""

    NOT_SENT = auto()
    """Connecting failed, so the request had no effect."""
    TLS = auto()
    """TLS failed. The request had no effect, and a retry at this address would fail the same way."""
    LOST = auto()
    """The connection broke or timed out, so the outcome is unknown."""


@dataclass(frozen=True)
class NoResponse:
    """An attempt that got no response."""

    kind: TransportFailure
    text: str


class Overdue(ABC):
    """An attempt that has timed out, but is still open."""

    @abstractmethod
    def poll(self) -> Response | None:
        """Return the response, if it has arrived."""

    @abstractmethod
    def wait(self) -> Any:
        """Wait for the response or the attempt's end. With asyncio, await the result."""

    @abstractmethod
    def close(self) -> None:
        """Close the connection."""

    def has_final_response(self) -> bool:
        """Return whether it has a response that would not be retried."""
        received = self.poll()
        return received is not None and (
            received.status in SUCCESSFUL
            or RequestFailure.classify("", received).decision is RetryDecision.FINAL
        )


class Disconnect(NamedTuple):
    """Closes the idle connections to a member, so that a Service can route new ones to another."""

    member: str


type Flow[T] = Generator[SlotRequest | Attempt | Overdue | Disconnect | Call | float, Any, T]
"""An operation, which yields steps and receives their outcomes.

- A `SlotRequest` receives the longest poll allowed, or None if it times out.
- An `Attempt` follows each granted slot, and receives a `Response`, `NoResponse` or `Overdue`.
- An `Overdue` is waited for, and a `Disconnect` is carried out.
- A `Call` waits for its batch.
- A number is a delay in seconds.
"""


class RetryDecision(Enum):
    """What to do after a failed attempt."""

    FINAL = auto()
    RETRY = auto()
    FAIL_OVER = auto()


@dataclass(frozen=True)
class RequestFailure:
    """A failed attempt."""

    error: StoreError
    decision: RetryDecision
    may_have_applied: bool = False
    retry_after: float = 0.0
    is_from_proxy: bool = False

    @property
    def is_conclusive(self) -> bool:
        """Whether the error also holds for earlier attempts. Others only show that this one did nothing."""
        return (
            self.decision is RetryDecision.FINAL
            and not self.is_from_proxy
            # A delayed attempt can arrive once there is room.
            and self.error.reason not in {"DISK_HIGH_WATER", "QUEUE_FULL"}
            and not isinstance(self.error, ApiVersionError | NotAllowedError)
        )

    @classmethod
    def classify(cls, url: str, received: Response | NoResponse | Overdue | None) -> RequestFailure:
        """Classify an error response or a transport failure."""
        if not isinstance(received, Response):
            if not isinstance(received, NoResponse):
                received = NoResponse(TransportFailure.LOST, "timed out waiting for a response")
            error = error_for("UNREACHABLE", f"{url}: {received.text}")
            return cls(error, RetryDecision.FAIL_OVER, received.kind is TransportFailure.LOST)
        reason, detail, facts = _parse_problem(received)
        seconds = received.headers.get("retry-after", "")
        retry_after = float(seconds) if seconds.isdecimal() else 0.0
        if not reason:
            reason = "TOO_LARGE" if received.status == HTTPStatus.REQUEST_ENTITY_TOO_LARGE else "UNREACHABLE"
            error = error_for(reason, f"{url} returned {received.status}: {detail}")
            decision = RetryDecision.FAIL_OVER if received.status >= 500 else RetryDecision.FINAL  # noqa: PLR2004
            return cls(
                error, decision, may_have_applied=decision is RetryDecision.FAIL_OVER, is_from_proxy=True
            )
        decision = RetryDecision.FINAL
        if reason in {"NO_LEADER", "NOT_READY", "WRONG_INCARNATION"}:
            decision = RetryDecision.FAIL_OVER
        elif reason == "OUTCOME_UNKNOWN" or (reason == "QUOTA" and retry_after):
            decision = RetryDecision.RETRY
        return cls(error_for(reason, detail, facts), decision, reason == "OUTCOME_UNKNOWN", retry_after)


def _parse_problem(response: Response) -> tuple[str, str, dict[str, object]]:
    try:
        body = json.loads(response.content)
        standard = ("type", "title", "status", "detail", "reason")
        facts = {name: value for name, value in body.items() if name not in standard}
        return body["reason"], body["detail"], facts
    except ValueError, KeyError, TypeError, AttributeError:
        return "", response.content[:200].decode(errors="replace"), {}


class Backoff:
    """Exponential backoff with jitter for one request."""

    def __init__(self, members: int) -> None:
        # One address may be a load balancer, so allow at least one immediate retry.
        self.members = self.left = max(members - 1, 1)
        self.delay = BACKOFF_SECONDS_MIN

    def after(self, failure: RequestFailure, request_bytes: int) -> float:
        """Return the next delay. Failing over to an untried member needs none."""
        if failure.decision is RetryDecision.FAIL_OVER and self.left > 0:
            self.left -= 1
            return 0.0
        self.left = self.members
        jittered = self.delay * random.uniform(0.5, 1.5)  # noqa: S311
        if failure.error.reason == "QUOTA":
            jittered *= min(max(request_bytes // BACKOFF_SCALE_BYTES, 1), BACKOFF_SCALE_MAX)
        self.delay = min(self.delay * 2, BACKOFF_SECONDS_MAX)
        return max(min(failure.retry_after, BACKOFF_SECONDS_MAX), jittered)


class Retrier:
    """Sends requests to the current member, and fails over to the next one."""

    def __init__(self, urls: tuple[str, ...], seconds: float, token_file: str | None = None) -> None:
        self._token_file = token_file
        self._urls = urls
        self.seconds = seconds
        # No lock: a race on these numbers is corrected by the next response, while a lock held during a fork
        # would deadlock the child.
        self._current = 0
        self._incarnation = 0
        self._slow_until = -math.inf
        self._next_move = -math.inf
        # Behind one address, the second attempt can reach the same member.
        self._short_attempts = 2 if len(urls) == 1 else 1

    def send(self, request: Request) -> Flow[Any]:
        """Send a request and return the parsed JSON."""
        return self._long_poll(request) if request.wait else self._call(request)

    def _call(self, request: Request) -> Flow[Any]:
        """Send a request that does not wait, and take its overdue attempts into account."""
        overdue: list[Overdue] = []
        try:
            try:
                response, _ = yield from self._retry(request, clock.monotonic(), 0.0, overdue)
            except StoreError as error:
                if not overdue:
                    raise
                response = yield from self._late_response(request, overdue, error)
            for attempt in overdue:
                # The overdue attempt may have created the task that its resend found.
                if any(created.get("existed") for created in _created(response)):
                    yield attempt
                    _keep_new_tasks(response, attempt.poll())
            return response
        finally:
            for attempt in overdue:
                if attempt.has_final_response():
                    self._slow_until = clock.monotonic() + SLOW_STORE_SECONDS
                attempt.close()

    def _late_response(self, request: Request, overdue: list[Overdue], error: StoreError) -> Flow[Any]:
        """Return the JSON of an overdue attempt after the retries have ended with `error`, or else raise."""
        is_inconclusive = isinstance(error, UnavailableError | OutcomeUnknownError)
        if is_inconclusive:
            if request.on_overdue:
                request.on_overdue()
            # Waiting for all of them keeps a resend from overtaking the next call.
            for attempt in overdue:  # noqa: UP028
                yield attempt
        for received in filter(None, (attempt.poll() for attempt in reversed(overdue))):
            if received.status in SUCCESSFUL:
                return self._accept(request, received, in_doubt=True)
            failure = RequestFailure.classify("", received)
            if is_inconclusive and failure.is_conclusive:
                error = failure.error
        raise error

    def _long_poll(self, request: Request) -> Flow[Any]:
        """Send a long poll, and repeat it if it had to be shortened."""
        wait_end = clock.monotonic() + request.wait
        # The first poll does not queue, so that a wait for something that is ready returns at once.
        queue_end = 0.0
        while True:
            response, is_cut_short = yield from self._retry(request, wait_end, queue_end, [])
            if not is_cut_short:
                return response
            if _ends_wait(response):
                if request.body is not None:
                    return response
                wait_end = clock.monotonic()  # The short poll left out the task's payload and result.
            queue_end = wait_end
            if request.lane is TRANSACTIONS and request.body:
                # The store remembers that the transaction with this id did not commit.
                request = request._replace(body={**request.body, "request_id": new_id()})

    def try_once(self, request: Request) -> Flow[Any]:
        """Make one attempt, and return the JSON or None. A failure does not affect other requests."""
        end = clock.monotonic() + ATTEMPT_SECONDS
        url = self._urls[self._current]
        with suppress(StoreError, ValueError):
            headers = self._headers(url, in_doubt=False)
            attempt = Attempt(request.method, url, *request.encode(0), headers, ATTEMPT_SECONDS, end)
            if (yield SlotRequest(PROBES, end)) is not None:
                received = yield attempt
                if isinstance(received, Response) and received.status in SUCCESSFUL:
                    return json.loads(received.content)
        return None

    def _retry(
        self, request: Request, wait_end: float, queue_end: float, overdue: list[Overdue]
    ) -> Flow[tuple[Any, bool]]:
        """Retry until success, the deadline, or a final response to one of the attempts added to `overdue`.

        Return the JSON, and whether the poll was cut short.
        """
        start, seconds = clock.monotonic(), min(self.seconds, request.seconds)
        deadline = wait_end + seconds
        backoff: Backoff | None = None
        may_have_applied, has_warned, token_reloaded = request.in_doubt, False, False
        tls_failures: tuple[str, ...] = ()
        last_error: StoreError | None = None
        attempts = int(request.in_doubt)
        while True:
            poll_max = yield from _acquire_slot(request, wait_end, queue_end, deadline)
            if poll_max is None:
                last_error = last_error or error_for("QUOTA", "timed out waiting for a free connection")
                raise _unknown_outcome(last_error) if may_have_applied else last_error
            member, now = self._current, clock.monotonic()
            wait = min(max(wait_end - now, 0.0), poll_max)
            is_shortened, url = poll_max < wait_end - now, self._urls[member]
            path, content = request.encode(wait, is_shortened=is_shortened)
            limit, overdue_end = self._limits(request, content, attempts, now, deadline)
            timeout = min(max(deadline - now, 0.001), min(limit, seconds / 2) + wait)
            headers = self._headers(url, in_doubt=may_have_applied)
            received = yield Attempt(
                request.method, url, path, content, headers, timeout, deadline, overdue_end
            )
            if isinstance(received, Response) and received.status in SUCCESSFUL:
                # The store rejects a transaction early if waiting cannot help.
                is_early = request.lane is TRANSACTIONS and clock.monotonic() - now < wait / 2
                response = self._accept(request, received, in_doubt=may_have_applied)
                if response.get("member_unhealthy"):
                    yield from self._leave(member)
                return response, is_shortened and not is_early
            if isinstance(received, Overdue):
                overdue.append(received)
            elif isinstance(received, NoResponse) and received.kind is TransportFailure.TLS:
                tls_failures += (url,)
            failure = RequestFailure.classify(url, received)
            last_error, attempts = failure.error, attempts + 1
            if failure.error.reason == "TOKEN_EXPIRED" and not token_reloaded:
                # The token file may have been rotated since it was read.
                token_reloaded = True
                continue
            may_have_applied |= request.mutates and failure.may_have_applied
            yield from self._choose_member(member, failure)
            backoff = backoff or Backoff(len(self._urls))
            pause = backoff.after(failure, len(content or b""))
            now = clock.monotonic()
            is_final = (
                failure.decision is RetryDecision.FINAL
                or set(tls_failures).issuperset(self._urls)
                or any(attempt.has_final_response() for attempt in overdue)
            )
            if is_final or request.is_fast_path or now + pause >= deadline:
                is_unknown = may_have_applied and not failure.is_conclusive
                raise _unknown_outcome(failure.error) if is_unknown else failure.error
            if now - start > WARN_AFTER_SECONDS and not has_warned:
                log.warning("%s; retrying for %.0f s", failure.error, deadline - now)
                has_warned = True
            yield pause

    def _limits(
        self, request: Request, content: bytes | None, attempts: int, now: float, deadline: float
    ) -> tuple[float, float]:
        """Return the timeout of the next attempt without its long-poll time, and its `overdue_end`."""
        if not request.is_small(content):
            return ATTEMPT_SECONDS, 0.0
        is_short = attempts < self._short_attempts and now >= self._slow_until
        # The calls of a batch have later deadlines than the batch.
        overdue_end = min(now + ATTEMPT_SECONDS, math.inf if request.is_fast_path else deadline)
        return SHORT_ATTEMPT_SECONDS if is_short else ATTEMPT_SECONDS, overdue_end

    def _accept(self, request: Request, received: Response, *, in_doubt: bool) -> Any:
        """Return the JSON of a successful response."""
        # Only a success counts: an incarnation that never serves must not fence off one that does.
        self._incarnation = max(self._incarnation, int(received.headers.get(INCARNATION_HEADER, "0")))
        return _decode(request, received, in_doubt=in_doubt)

    def _choose_member(self, member: int, failure: RequestFailure) -> Flow[None]:
        """Choose the member for the next attempt or call, after this one has failed."""
        if failure.decision is RetryDecision.FAIL_OVER:
            self._fail_over(member)
        elif isinstance(failure.error, ApiVersionError):
            yield from self._leave(member)  # Another member may have been upgraded.

    def _fail_over(self, member: int) -> None:
        """Move to the next member, unless a concurrent request already has."""
        if self._current == member:
            self._current = (member + 1) % len(self._urls)

    def _leave(self, member: int) -> Flow[None]:
        """Move away from a member that is unhealthy, or that serves another version of the API."""
        now = clock.monotonic()
        if now >= self._next_move:
            self._next_move = now + MOVE_INTERVAL_SECONDS
            self._fail_over(member)
            yield Disconnect(self._urls[member])

    def _headers(self, url: str, *, in_doubt: bool) -> dict[str, str]:
        """Return the request headers.

        The incarnation (the cluster's epoch) makes a member from an earlier one reject the request instead of
        serving stale data.
        """
        headers = {"content-type": "application/json"}
        if self._incarnation:
            headers[INCARNATION_HEADER] = str(self._incarnation)
        try:
            return {**headers, **auth_header(self._token_file, url)}
        except StoreError as error:
            raise (_unknown_outcome(error) if in_doubt else error) from None


def _decode(request: Request, received: Response, *, in_doubt: bool) -> object:
    """Parse a successful response. In a batch too, an earlier attempt may create a task that did not fit."""
    response = from_json(received.content.decode())
    if in_doubt and request.path.endswith("/tasks:batch"):
        for item in response["results"]:
            if (error := item.get("error")) and error["reason"] == "QUEUE_FULL":
                unknown = _unknown_outcome(error_for(error["reason"], error["message"]))
                error.update(reason=unknown.reason, message=unknown.detail)
    return response


def _created(response: Any) -> list[Any]:
    """Return a response's `CreateResponse` for each task. Other calls have none with `existed`."""
    return [item.get("created", {}) for item in response["results"]] if "results" in response else [response]


def _keep_new_tasks(response: Any, late: Response | None) -> None:
    """Report a task as new if the late response to the same request does."""
    if late and late.status in SUCCESSFUL:
        for created, first in zip(_created(response), _created(json.loads(late.content)), strict=True):
            if first and not first["existed"]:
                created.update(first)


def _ends_wait(response: Mapping[str, object]) -> bool:
    """Return whether the response to a long poll has what it waits for."""
    return response.get("state") in FINISHED or any(map(response.get, ("tasks", "changes", "more", "done")))


def _acquire_slot(request: Request, wait_end: float, queue_end: float, deadline: float) -> Flow[float | None]:
    """Return the longest poll that the slot allows, or None if none was free before the deadline."""
    if request.wait and clock.monotonic() < wait_end:
        poll_max: float | None = yield SlotRequest(request.lane, queue_end)
        if poll_max is not None:
            return poll_max
    granted = yield SlotRequest(PROBES if request.wait else request.lane, deadline)
    return None if granted is None else 0.0


def _unknown_outcome(error: StoreError) -> StoreError:
    """Return the error to raise when an earlier attempt may have taken effect."""
    text = f"an earlier attempt may have taken effect; last error: {error.detail}"
    return OutcomeUnknownError("OUTCOME_UNKNOWN", text, error.facts)
