"""Limits the requests in flight, and so the connections.

Each kind of request has its own lane of slots, so that waits cannot block other calls. While a lane is more
than half full, its long polls are shortened and repeated, so that every queued wait gets a turn.
"""

import asyncio
import math
import threading
from collections import OrderedDict
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from taskstore import clock


class Lane(NamedTuple):
    """The limits for one kind of request."""

    name: str
    slots: int
    polls_per_second: int = 1_000
    """Limits how far long polls are shortened."""

    def poll_max(self, demand: int) -> float:
        """Return the longest poll in seconds, given the number of requests in flight or queued."""
        if demand <= self.slots // 2:
            return math.inf
        return self.slots / min(max(demand, self.slots), self.polls_per_second)


CALLS = Lane("calls", 64)
RENEWALS = Lane("lease renewals", 16)
CLAIMS = Lane("claims", 32)
READS = Lane("result waits and watches", 64)
TRANSACTIONS = Lane("waiting transactions", 64, polls_per_second=100)
"""Each poll that times out is a write to the store's log."""
PROBES = Lane("probes", 16)
"""A wait that finds its lane full checks here, without long polling, when it begins and when it ends.

Coalesced batches use it too, so that they do not queue behind single calls.
"""
LANES = (CALLS, RENEWALS, CLAIMS, READS, TRANSACTIONS, PROBES)


class SlotRequest(NamedTuple):
    """Asks for a slot for the next attempt."""

    lane: Lane
    end: float
    """When to stop queuing, on the monotonic clock."""


class Slots:
    """The slots of one lane. Unlike `threading.Semaphore`, it grants them in FIFO order."""

    def __init__(self, lane: Lane) -> None:
        self._lane = lane
        self._lock = threading.Lock()
        # A request is identified by the function that wakes it.
        self._held: set[Callable[[], None]] = set()
        self._queued: OrderedDict[Callable[[], None], None] = OrderedDict()

    def run[T](self, end: float, send: Callable[[float], T]) -> T | None:
        """Call `send` in a slot, with the longest poll that it may make. Return None if `end` comes first."""
        granted = threading.Lock()
        granted.acquire()
        wake = granted.release
        try:
            if not self._enter(wake):
                granted.acquire(timeout=min(max(end - clock.monotonic(), 0), threading.TIMEOUT_MAX))
            return send(self._poll_max()) if wake in self._held else None
        finally:
            self._leave(wake)

    async def run_async[T](self, end: float, send: Callable[[float], Awaitable[T]]) -> T | None:
        """Like `run`. All calls must come from one event loop."""
        granted = asyncio.Event()
        wake = granted.set
        try:
            if not self._enter(wake) and (left := end - clock.monotonic()) > 0:
                timer = asyncio.get_running_loop().call_later(left, wake)
                try:
                    await granted.wait()
                finally:
                    timer.cancel()
            return await send(self._poll_max()) if wake in self._held else None
        finally:
            self._leave(wake)

    def _poll_max(self) -> float:
        return self._lane.poll_max(len(self._held) + len(self._queued))

    def _enter(self, wake: Callable[[], None]) -> bool:
        """Take a slot and return True, or join the queue."""
        with self._lock:
            if len(self._held) < self._lane.slots:
                self._held.add(wake)
                return True
            self._queued[wake] = None
            return False

    def _leave(self, wake: Callable[[], None]) -> None:
        """Leave the queue, or pass the slot on."""
        with self._lock:
            self._held.discard(wake)
            self._queued.pop(wake, None)
            if self._queued and len(self._held) < self._lane.slots:
                successor, _ = self._queued.popitem(last=False)
                self._held.add(successor)
                successor()
