"""The background event loop, which claims tasks and renews leases.

It runs on an OS thread even under gevent and eventlet. As a greenlet, it would stall whenever a task blocks,
and every task would see a running event loop, in which Django rejects queries. Green locks are not safe
across OS threads, so the threads signal each other only through sockets.
"""

import _socket
import _thread
import asyncio
import logging
import os
import socket
import sys
import threading
import weakref
from collections import deque
from collections.abc import Callable, Coroutine
from contextlib import closing, suppress
from functools import lru_cache
from typing import Any

log = logging.getLogger("taskstore")


class Wakeup:
    """An event that any thread can set, and that a thread, greenlet or event loop can wait for."""

    def __init__(self) -> None:
        self._reader, self._writer = ends = socket.socketpair()
        self._writer.settimeout(0)
        self.fileno = self._reader.fileno()
        self.close = weakref.finalize(self, _close_all, *ends)
        self.close.atexit = False

    def set(self) -> None:
        """Wake the waiter."""
        with suppress(OSError):  # A full buffer also wakes it, and a closed one has no waiter.
            self._writer.send(b"\0")

    def wait(self, seconds: float | None) -> bool:
        """Wait for the event and clear it. Return False on timeout."""
        self._reader.settimeout(seconds)
        try:
            self._reader.recv(4_096)
        except TimeoutError, BlockingIOError:
            return False
        return True


def _close_all(*sockets: socket.socket) -> None:
    for one in sockets:
        one.close()


class _Loop(asyncio.SelectorEventLoop):
    async def getaddrinfo(self, host: Any, port: Any, **hints: int) -> Any:
        """Resolve on an OS thread, because the default executor may consist of greenlets."""
        found: asyncio.Future[Any] = self.create_future()

        def finish(result: object) -> None:
            if not found.done():
                found.set_result(result)

        def resolve() -> None:
            result: object
            try:
                numbers = (hints.get(name, 0) for name in ("family", "type", "proto", "flags"))
                result = _socket.getaddrinfo(host, port, *numbers)
            except (OSError, UnicodeError) as error:
                result = error
            self.call_soon_threadsafe(finish, result)

        _start_os_thread(resolve)
        if isinstance(result := await found, Exception):
            raise result
        return result


def _start_os_thread(target: Callable[[], object]) -> None:
    start = _thread.start_new_thread
    if eventlet := _eventlet():
        start = eventlet.original("_thread").start_new_thread
    elif gevent := sys.modules.get("gevent.monkey"):
        start = gevent.get_original("_thread", "start_new_thread")
    start(target, ())


def _eventlet() -> Any:
    """Return eventlet's patcher if it has replaced threads."""
    patcher = sys.modules.get("eventlet.patcher")
    return patcher if patcher and patcher.is_monkey_patched("thread") else None


def background_loop() -> asyncio.AbstractEventLoop:
    """Return this process's background event loop."""
    return _start_loop(os.getpid())


@lru_cache(maxsize=1)
def _start_loop(_process: int) -> asyncio.AbstractEventLoop:
    loops: list[_Loop] = []
    started = Wakeup()

    def run() -> None:
        try:
            loops.append(_Loop())  # A green selector belongs to the thread that creates it.
        finally:
            started.set()
        loops[0].run_forever()

    with closing(started):
        _start_os_thread(run)
        started.wait(None)
    if _eventlet():
        _relay_logs(loops[0])
    return loops[0]


def _relay_logs(loop: asyncio.AbstractEventLoop) -> None:
    """Emit the loop's log records from a greenlet. Another OS thread would hang on a handler's green lock."""
    records: deque[logging.LogRecord] = deque()
    wakeup = Wakeup()

    def divert(record: logging.LogRecord) -> bool:
        if asyncio._get_running_loop() is not loop:
            return True
        records.append(record)
        wakeup.set()
        return False

    def emit() -> None:
        while wakeup.wait(None):
            while records:
                log.handle(records.popleft())

    log.addFilter(divert)
    threading.Thread(target=emit, daemon=True).start()


def run_on[T](
    loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, T], seconds: float | None = None
) -> T:
    """Run a coroutine on the loop and wait for it. After a `TimeoutError`, it keeps running."""
    ended: list[asyncio.Task[T]] = []
    wakeup = Wakeup()

    def finish(task: asyncio.Task[T]) -> None:
        ended.append(task)
        wakeup.set()

    with closing(wakeup):
        loop.call_soon_threadsafe(lambda: loop.create_task(work).add_done_callback(finish))
        if not wakeup.wait(seconds):
            raise TimeoutError
    return ended[0].result()
