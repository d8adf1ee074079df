"""Sends concurrent gets or writes of records in one request.

A batch is only a fast path, and gets one attempt. A call that it does not serve continues alone, so errors
and retries are the same as without batching. A call joins only a batch that has not been sent, so reads stay
linearizable. Batches have a thread or task of their own, so that cancelling a caller affects no other.

The calls of an overdue batch continue alone too, and fall back on its late response.
"""

import asyncio
import threading
from collections import deque
from collections.abc import Callable, Coroutine
from enum import Enum, auto
from functools import partial
from itertools import islice
from typing import Any

from taskstore import clock
from taskstore.errors import OutcomeUnknownError, StoreError
from taskstore.v1 import WRITE_BATCH_WRITES_MAX

from .retry import Flow, Request, Retrier

DIRECT_MAX = 4
"""With more concurrent calls than this, the others are batched."""
SHARED_BYTES_MAX = 16 << 10
"""A larger call goes alone, so that it delays no other."""


class BatchKind(Enum):
    """Calls of one kind can share a request."""

    GET = auto()
    FOLLOWER_GET = auto()
    WRITE = auto()

    def merge(self, calls: list[Call]) -> Request:
        """Return the request for a batch."""
        first = calls[0].request
        if self is BatchKind.WRITE:
            path = first.path.removesuffix(":write") + ":batch"
            return first._replace(path=path, body={"writes": [call.body for call in calls]})
        body: dict[str, object] = {"keys": [call.body["keys"][0] for call in calls]}
        if self is BatchKind.FOLLOWER_GET:
            body["min_revision"] = max((call.body["min_revision"] for call in calls), key=int)
        return first._replace(body=body)

    def split(self, response: Any, calls: list[Call]) -> None:
        """Give each call the response that it would have received alone, unless that is an error."""
        if self is BatchKind.WRITE:
            for call, result in zip(calls, response["results"], strict=True):
                call.response = result.get("written")
                call.in_doubt = not call.response and result["error"]["reason"] == "OUTCOME_UNKNOWN"
        else:
            found = {record["key"]: [record] for record in response["records"]}
            for call in calls:
                call.response = {**response, "records": found.get(call.body["keys"][0], [])}


class Call:
    """A call that waits for a batch."""

    response: Any = None
    in_doubt = False
    wake: Callable[[], object]
    is_cancelled: Callable[[], bool]

    def __init__(self, coalescer: Coalescer, request: Request) -> None:
        self.coalescer = coalescer
        self.request = request
        self.body: Any = request.body
        self.start = clock.monotonic()


class Coalescer:
    """Batches the calls of one kind, in one process or event loop."""

    def __init__(self, kind: BatchKind, retrier: Retrier) -> None:
        self._kind = kind
        self._retrier = retrier
        self._active: set[object] = set()
        self._lock = threading.Lock()
        # The calls of the running sender, if there is one. The batch in flight comes first.
        self._queue: deque[Call] | None = None
        self._sender: asyncio.Task[None] | None = None

    def send(self, request: Request) -> Flow[Any]:
        """Send a request, in a batch if there are many, and return the parsed JSON."""
        call = Call(self, request)
        try:
            self._active.add(call)
            if len(self._active) > DIRECT_MAX and len(request.encode(0)[1] or b"") <= SHARED_BYTES_MAX:
                yield call
                if call.response is not None:
                    return call.response
                left = call.start + self._retrier.seconds - clock.monotonic()
                request = request._replace(seconds=max(left, 0.001), in_doubt=call.in_doubt)
            return (yield from self._retrier.send(request))
        except StoreError:
            if call.response is None:
                raise
            return call.response
        finally:
            self._active.discard(call)

    def wait(self, call: Call, run: Callable[[Flow[None]], None]) -> None:
        """Block until the call has a response or must continue alone."""

        def send_all(queue: deque[Call]) -> None:
            try:
                run(self._send_all(queue))
            finally:
                self._release(queue)

        done, has_left = threading.Lock(), False
        done.acquire()
        call.wake, call.is_cancelled = done.release, lambda: has_left
        try:
            if queue := self._join(call):
                try:
                    threading.Thread(
                        target=send_all, args=(queue,), name="taskstore-batch", daemon=True
                    ).start()
                except RuntimeError:  # The process is exiting, or has too many threads.
                    self._release(queue)
            done.acquire()
        finally:
            has_left = True

    async def wait_async(self, call: Call, run: Callable[[Flow[None]], Coroutine[Any, Any, None]]) -> None:
        """Like `wait`. All calls must come from one event loop."""
        done = asyncio.get_running_loop().create_future()
        call.wake, call.is_cancelled = lambda: done.set_result(None), done.cancelled
        if queue := self._join(call):
            self._sender = asyncio.create_task(run(self._send_all(queue)))
            self._sender.add_done_callback(lambda _: self._release(queue))
        await done

    def _join(self, call: Call) -> deque[Call] | None:
        """Queue a call. Return the queue if it is new, and so needs a sender."""
        with self._lock:
            if self._queue is None:
                self._queue = deque([call])
                return self._queue
            self._queue.append(call)
            return None

    def _release(self, queue: deque[Call]) -> None:
        """Let the calls of a sender that has ended or is overdue continue alone."""
        with self._lock:
            if self._queue is queue:
                self._queue = None
        _wake(queue, len(queue))

    def _send_all(self, queue: deque[Call]) -> Flow[None]:
        """Send batches until one fails: the other calls must not spend their deadline on its successors."""
        seconds, release = self._retrier.seconds / 2, partial(self._release, queue)
        while True:
            with self._lock:
                taken = list(islice(queue, WRITE_BATCH_WRITES_MAX))
                if not taken:
                    self._queue = None
                    return
            # A batch must end before the deadline of each of its calls.
            earliest = clock.monotonic() - seconds
            calls = [call for call in taken if call.start > earliest and not call.is_cancelled()]
            # An overdue batch leaves the queue empty.
            if calls and not ((yield from self._send_batch(calls, seconds, release)) and queue):
                return
            _wake(queue, len(taken))

    def _send_batch(self, calls: list[Call], seconds: float, on_overdue: Callable[[], None]) -> Flow[bool]:
        """Return whether the store accepted the batch."""
        request = self._kind.merge(calls)._replace(seconds=seconds, is_fast_path=True, on_overdue=on_overdue)
        for call in calls:
            call.in_doubt = True
        try:
            self._kind.split((yield from self._retrier.send(request)), calls)
        except StoreError as error:
            for call in calls:
                call.in_doubt = isinstance(error, OutcomeUnknownError)
            return False
        return True


def _wake(queue: deque[Call], count: int) -> None:
    for _ in range(count):
        call = queue.popleft()
        if not call.is_cancelled():
            call.wake()
