"""A real store for an application's tests."""

from __future__ import annotations

import asyncio
import copy
import os
import shutil
import subprocess
import sysconfig
import time
from concurrent.futures import Future
from typing import TYPE_CHECKING

from . import clock
from .client.store import Store

if TYPE_CHECKING:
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
        # The environment may have the credentials of another store.
        super().__init__(self.endpoint, ca_file="", certificate_file="", key_file="", token_file="")

    def drain(self, worker: Worker, queue: str, *queues: str, timeout: float = 30) -> None:
        """Run the worker on this store until the queues have no unfinished task.

        Delays and backoffs are skipped. Raises `TimeoutError` after `timeout` seconds.
        """
        asyncio.run(self.drain_async(worker, queue, *queues, timeout=timeout))

    async def drain_async(self, worker: Worker, queue: str, *queues: str, timeout: float = 30) -> None:
        """Like `drain`, inside an event loop."""
        # Applications create their worker at import, before this store exists.
        worker = copy.copy(worker)
        worker._store, worker._stop = self, Future()
        serving = asyncio.create_task(worker.serve())
        deadline = clock.monotonic() + timeout
        try:
            while not serving.done() and (left := await asyncio.to_thread(self._advance, {queue, *queues})):
                if clock.monotonic() > deadline:
                    raise TimeoutError(f"unfinished tasks after {timeout} s in: {', '.join(left)}")
        finally:
            worker.stop()
            await serving

    def _advance(self, queues: set[str]) -> list[str]:
        """Make delayed tasks available, and return the queues that have unfinished tasks."""
        # The event loop's timers stop if a test freezes the clock.
        time.sleep(_POLL_SECONDS)
        left = []
        # One read for all queues, because a handler may create a task in another.
        for listed in self.queues(limit=None):
            if listed.name not in queues:
                continue
            stats = listed.stats
            if delayed := stats["scheduled"] + stats["retryable"]:
                self.act("RUN", listed.name, states=("SCHEDULED", "RETRYABLE"))
            if delayed + stats["available"] + stats["running"] + stats["pending"]:
                left.append(listed.name)
        return left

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
