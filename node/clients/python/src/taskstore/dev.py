"""A real store for an application's tests."""

import asyncio
import copy
import os
import shutil
import subprocess
import sysconfig
import time
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import replace
from functools import partial
from typing import Any

from . import clock
from ._dev_clock import DevClock
from .client.store import Store
from .protocol.wire import Seconds, milliseconds
from .worker import Worker

__all__ = ["DevStore"]

_POLL_SECONDS = 0.01


class DevStore(Store):
    """Starts an empty store on a free port, and is its client. `close` stops the store and deletes its data.

    The binary is `$TASKSTORE`, or that of the `taskstore-bin` package, or `taskstore` on the PATH.
    """

    def __init__(self) -> None:
        self._process = subprocess.Popen(  # noqa: S603
            [_binary(), "dev", "--temporary"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        banner = self._process.stdout.readline() if self._process.stdout else ""
        if not banner.startswith("clients: "):
            self._stop_store()
            raise RuntimeError("`taskstore dev --temporary` did not start: see its error on stderr")
        self.endpoint = banner.split()[1]
        """The value of `TASKSTORE_ENDPOINTS` for other clients."""
        # The environment may have the credentials of another store. A worker would look there for a None.
        empty: dict[str, Any] = dict.fromkeys(("ca_file", "certificate_file", "key_file", "token_file"), "")
        super().__init__(self.endpoint, **empty)
        self.settings = replace(self.settings, **empty)
        self._clock = DevClock(self)

    def drain(self, worker: Worker, queue: str, *queues: str, timeout: float = 30) -> None:
        """Run the worker on this store until the queues have no unfinished task.

        Their delays, backoffs and timed group pauses are skipped, in the order in which they are due. After
        `timeout` seconds, a `TimeoutError` says what the tasks wait for.
        """
        asyncio.run(self.drain_async(worker, queue, *queues, timeout=timeout))

    async def drain_async(self, worker: Worker, queue: str, *queues: str, timeout: float = 30) -> None:
        """Like `drain`, inside an event loop."""
        await self._serve(worker, {queue, *queues}, self._clock.drain_step, timeout)

    def advance(self, worker: Worker, duration: Seconds, *, timeout: float = 30) -> None:
        """Skip this much time, and run the worker on this store until it has done all that became due.

        Unlike `drain`, it covers the timers of all queues, and also expires records.
        """
        asyncio.run(self.advance_async(worker, duration, timeout=timeout))

    async def advance_async(self, worker: Worker, duration: Seconds, *, timeout: float = 30) -> None:
        """Like `advance`, inside an event loop."""
        if milliseconds(duration) < 0:
            raise ValueError(f"duration must not be negative, but is {duration}")
        skipped = self._clock.skipped + milliseconds(duration) / 1_000
        await self._serve(
            worker, set(worker._weights), partial(self._clock.advance_step, skipped=skipped), timeout
        )

    async def _serve(
        self, worker: Worker, queues: set[str], step: Callable[[set[str]], bool], seconds: float
    ) -> None:
        """Run the worker until a step returns true."""

        def poll() -> bool:
            time.sleep(_POLL_SECONDS)  # The event loop's timers stop if a test freezes the clock.
            return step(queues)

        # Applications create their worker at import, before this store exists.
        worker = copy.copy(worker)
        worker._store, worker._stop = self, Future()
        serving = asyncio.create_task(worker.serve())
        self._clock.restart_timeout()
        try:
            while not serving.done() and not await asyncio.to_thread(poll):
                if clock.monotonic() > self._clock.timeout_start + seconds:
                    reasons, left = self._clock.explain(queues)
                    raise TimeoutError(
                        "; ".join([*reasons, f"unfinished tasks after {seconds} s in: {', '.join(left)}"])
                    )
        finally:
            worker.stop()
            await serving

    def close(self) -> None:
        """Stop the store and delete its data."""
        super().close()
        self._stop_store()

    def _stop_store(self) -> None:
        with self._process:
            self._process.terminate()

    def __enter__(self) -> DevStore:
        return self


def _binary() -> str:
    # The virtual environment need not be activated.
    path = os.pathsep.join([sysconfig.get_path("scripts"), *os.get_exec_path()])
    found = os.environ.get("TASKSTORE") or shutil.which("taskstore", path=path)
    if not found:
        raise FileNotFoundError("no taskstore binary: install the taskstore-bin wheel, or set TASKSTORE")
    return found
