"""Prefetching of tasks into handler processes."""

import asyncio
import multiprocessing
import os
import threading
import time
from collections.abc import Awaitable, Callable
from pathlib import Path

import notes
import pytest
from conftest import TIMEOUT, until

from taskstore import Failure, Release, Task
from taskstore.task import Complete, Outcome
from taskstore.worker.executors import Execution, Handler
from taskstore.worker.process_pool import ProcessPool

type Start = Callable[[Handler, str], Execution]


def in_one_process(path: Path, steps: Callable[[Start], Awaitable[None]]) -> list[str]:
    """Warm up a process until it prefetches, run the steps, and return what its handlers logged."""

    async def take() -> None:
        pool = ProcessPool(1)
        await pool.start()

        def start(handler: Handler, payload: str) -> Execution:
            return pool.run(handler, Task(id=str(path), queue="notes", payload=payload))

        try:
            for _ in range(3):
                await outcomes([start(notes.note, "") for _ in range(20)])
            await asyncio.to_thread(path.unlink)
            await steps(start)
        finally:
            pool.close()

    asyncio.run(asyncio.wait_for(take(), 2 * TIMEOUT))
    return path.read_text().split()


def has_notes(path: Path) -> bool:
    return path.exists() and bool(path.read_text())


async def outcomes(runs: list[Execution]) -> list[Outcome]:
    return await asyncio.gather(*(asyncio.wrap_future(run.ended) for run in runs))


def test_prefetched_tasks_behind_a_slow_one_can_be_withdrawn(tmp_path: Path) -> None:
    gate = tmp_path / "gate"
    gate.touch()

    async def steps(start: Start) -> None:
        runs = [start(notes.wait, str(gate)), *(start(notes.note, str(number)) for number in range(9))]
        await asyncio.to_thread(until, lambda: has_notes(tmp_path / "notes"))
        assert [run.withdraw() for run in runs] == [False, *[True] * 9]
        runs.append(start(notes.note, "later"))
        gate.unlink()
        first, *left, last = await outcomes(runs)
        assert isinstance(first, Complete)
        assert all(isinstance(outcome, Release) for outcome in left)
        assert isinstance(last, Complete)

    assert in_one_process(tmp_path / "notes", steps) == [str(gate), "later"]


@pytest.mark.parametrize("place", [0, 3])
def test_crash_fails_one_task_and_those_behind_it_run_in_another_process(tmp_path: Path, place: int) -> None:
    async def steps(start: Start) -> None:
        runs = [start(notes.crash if number == place else notes.note, str(number)) for number in range(9)]
        failed = (await outcomes(runs))[place]
        assert isinstance(failed, Failure)
        assert failed.error == "the handler process exited with code -9"

    noted = in_one_process(tmp_path / "notes", steps)
    assert noted == [str(number) for number in range(9) if number != place]


def test_exit_code_is_reported_if_another_thread_reaps_the_process(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    waitpid, reaped = os.waitpid, threading.Event()

    def slow_waitpid(pid: int, flags: int) -> tuple[int, int]:
        """Let a poll win over a blocking wait, and delay it before it stores the code."""
        if not flags:
            reaped.wait(TIMEOUT)
        found = waitpid(pid, flags)
        if found[0]:
            reaped.set()
            time.sleep(0.1)
        return found

    def reap() -> bool:
        multiprocessing.active_children()
        return reaped.is_set()

    async def steps(start: Start) -> None:
        run = start(notes.crash, "")
        await asyncio.to_thread(until, reap, "the exit")
        [failed] = await outcomes([run])
        assert isinstance(failed, Failure)
        assert failed.error == "the handler process exited with code -9"
        await outcomes([start(notes.note, "next")])

    monkeypatch.setattr(os, "waitpid", slow_waitpid)
    assert in_one_process(tmp_path / "notes", steps) == ["next"]


def test_cancelling_a_task_does_not_affect_prefetched_ones(tmp_path: Path) -> None:
    gate = tmp_path / "gate"
    gate.touch()

    async def steps(start: Start) -> None:
        runs = [start(notes.wait, str(gate)), *(start(notes.note, str(number)) for number in range(9))]
        await asyncio.to_thread(until, lambda: has_notes(tmp_path / "notes"))
        runs[4].cancel()
        runs[0].cancel()
        ends = await outcomes(runs)
        assert [isinstance(end, Release) for end in ends] == [number in {0, 4} for number in range(10)]

    noted = in_one_process(tmp_path / "notes", steps)
    assert noted == [str(gate), *(str(number) for number in range(9) if number != 3)]
