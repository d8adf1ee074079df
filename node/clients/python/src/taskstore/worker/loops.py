"""Runs a worker's event loops, which must keep working after the main thread has ended.

At that point, Python waits for every `ThreadPoolExecutor`, and then rejects new work for them.
"""

import asyncio
import atexit
import multiprocessing.util  # noqa: F401  Its exit hook waits for handler processes, so it must run after ours.
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from typing import Any

from .executors import running_future


def run_loop(main: Coroutine[None, None, None]) -> None:
    """Like `asyncio.run`, except that sys.exit() in a task that a handler started does not stop the loop."""
    loop = asyncio.new_event_loop()
    loop.set_default_executor(_Executor(thread_name_prefix="asyncio"))
    asyncio.set_event_loop(loop)
    try:
        working = loop.create_task(main)
        while not working.done():
            with suppress(SystemExit):
                loop.run_until_complete(working)
        working.result()
    finally:
        if left := asyncio.all_tasks(loop):
            for one in left:
                one.cancel()
            loop.run_until_complete(asyncio.wait(left))
        loop.run_until_complete(loop.shutdown_asyncgens())
        loop.run_until_complete(loop.shutdown_default_executor())
        asyncio.set_event_loop(None)
        loop.close()


def run_in_background(
    main: Callable[[], Coroutine[None, None, None]], stop: Callable[[], object]
) -> Future[None]:
    """Run a coroutine on a daemon thread. If the program ends first, it calls `stop` and waits."""
    ended: Future[None] = running_future()
    thread = threading.Thread(
        target=_resolve, args=(ended, lambda: run_loop(main())), name="taskstore-worker", daemon=True
    )

    def shut_down() -> None:
        if thread.is_alive():  # A forked process inherits the hook without the thread.
            stop()
            thread.join()

    atexit.register(shut_down)
    ended.add_done_callback(lambda _: atexit.unregister(shut_down))
    thread.start()
    return ended


class _Executor(ThreadPoolExecutor):
    """Accepts work after the main thread has ended. Each new connection needs it for a DNS lookup."""

    def submit[T](self, function: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        call = partial(function, *args, **kwargs)
        with suppress(RuntimeError):
            if threading.main_thread().is_alive():
                return super().submit(call)
        future: Future[T] = running_future()
        threading.Thread(target=_resolve, args=(future, call), daemon=True).start()
        return future


def _resolve[T](future: Future[T], call: Callable[[], T]) -> None:
    try:
        result = call()
    except BaseException as error:
        future.set_exception(error)
    else:
        future.set_result(result)
