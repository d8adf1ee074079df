"""Workers whose handlers run in processes."""

import os
import signal
from collections.abc import Callable

import pytest
from conftest import LEASE, WorkerProcess, until
from test_worker import HEAD, TAIL, assert_ends_cleanly

from taskstore import Store, TaskFailedError


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_signal_to_all_processes_respects_the_grace_period(
    store: Store, program: Callable[[str], WorkerProcess], number: signal.Signals
) -> None:
    assert_ends_cleanly(store, program, "True", lambda worker: worker.signal_all(number))


def test_starting_handler_process_ignores_signals(
    program: Callable[[str], WorkerProcess],
) -> None:
    worker = program(f"""{HEAD}
if __name__ == "__mp_main__":
    print("importing", flush=True)
    time.sleep(1)
worker = Worker(processes=True, concurrency=1)

@worker.handler("mail")
def work(task: Task) -> str:
    return "done"
{TAIL}""")
    until(worker.output.read_text)
    worker.signal_all(signal.SIGTERM)
    assert worker.wait() == 0
    assert worker.output.read_text() == "importing\nended cleanly\n"


def test_subprocesses_exit_with_their_handler_process(
    store: Store, program: Callable[[str], WorkerProcess]
) -> None:
    worker = program(f"""{HEAD}
import multiprocessing
from pathlib import Path

worker = Worker(processes=True, concurrency=1)

def wait(name: str) -> None:
    sys.stdout.write(f"{{os.getpid()}}\\n")
    sys.stdout.flush()
    Path(name).touch()
    time.sleep(600)

@worker.handler("sums")
def work(task: Task) -> int:
    with multiprocessing.get_context("fork").Pool(2) as pool:
        total = sum(pool.map(abs, task.payload))
    ended = multiprocessing.get_context("fork").Process(target=wait, args=("ended",))
    ended.start()
    ended.terminate()
    ended.join()
    if task.attempts == 1:
        pool = multiprocessing.get_context("fork").Pool(2)
        pool.map_async(wait, "ab", 1)
        while not all(map(os.path.exists, "ab")):
            time.sleep(0.01)
        os.kill(os.getpid(), signal.SIGKILL)
    return total
{TAIL}""")
    store.set_queue("sums", backoff_initial=0.01)
    assert store.result(store.create("sums", [1, -2]).id) == 3
    lines = worker.output.read_text().splitlines()
    assert lines.count("ChildProcessError: the handler process exited with code -9") == 1
    started = [int(line) for line in lines if line.isdecimal()]
    assert len(started) >= 2
    until(lambda: all(map(_is_gone, started)), "the end of the processes of a killed handler")


def test_process_is_ended_when_its_lease_is_lost(
    store: Store, program: Callable[[str], WorkerProcess]
) -> None:
    worker = program(f"""{HEAD}
worker = Worker(processes=True, concurrency=1)

@worker.handler("mail")
def work(task: Task) -> int:
    if task.payload == "crash":
        os.kill(os.getpid(), signal.SIGKILL)
    if task.payload == "hang":
        try:
            print("hanging", flush=True)
            while True: time.sleep(0.01)
        finally:
            open("cleaned-up", "w").close()
    return os.getpid()
{TAIL}""")
    first = store.result(store.create("mail").id)
    assert store.result(store.create("mail").id) == first, "processes are used again"
    with pytest.raises(TaskFailedError, match="the handler process exited with code -9"):
        store.result(store.create("mail", "crash", max_attempts=1).id)
    hanging = store.create("mail", "hang", lease=LEASE).id
    until(lambda: "hanging" in worker.output.read_text())
    store.complete(store.get(hanging))
    assert store.result(store.create("mail").id) != first


def test_task_of_a_killed_worker_is_redelivered(
    store: Store, program: Callable[[str], WorkerProcess]
) -> None:
    text = f"""{HEAD}
worker = Worker(processes=True, concurrency=1)

@worker.handler("mail")
def work(task: Task) -> int:
    if task.lease_expirations == 0:
        print(os.getpid(), flush=True)
        time.sleep(600)
    return task.lease_expirations
{TAIL}"""
    killed = program(text)
    task_id = store.create("mail", lease=LEASE).id
    until(killed.output.read_text)
    killed.process.kill()
    program(text)
    assert store.result(task_id) == 1
    # The handler's process has ended with its worker.
    handler = int(killed.output.read_text())
    until(lambda: _is_gone(handler), "the end of the handler's process")


def _is_gone(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return True
    return False


def test_handler_process_gets_the_store_of_its_worker(
    store: Store, program: Callable[[str], WorkerProcess]
) -> None:
    program(f"""{HEAD}
worker = Worker(processes=True, concurrency=1)
if __name__ == "__mp_main__":
    del os.environ["TASKSTORE_NAMESPACE"]

@worker.handler("mail")
def work(task: Task) -> int:
    return task.store.add("sent")
{TAIL}""")
    assert [store.result(store.create("mail").id, 60) for _ in range(2)] == [1, 2]
    assert [record.key for record in store.records()] == ["sent"]


def test_progress_of_a_handler_process_reaches_the_store(
    store: Store, program: Callable[[str], WorkerProcess]
) -> None:
    worker = program(f"""{HEAD}
worker = Worker(processes=True, concurrency=1, grace=0)

@worker.handler("imports")
def work(task: Task) -> None:
    if task.attempts == 1:
        task.progress = "page 1"
        raise ConnectionError
    try:
        task.progress += ", page 2"
        time.sleep(600)
    finally:
        task.progress = "page 3"
{TAIL}""")
    task_id = store.create("imports").id
    until(lambda: "page 2" in store.get(task_id).progress, "the progress")
    assert store.get(task_id).progress == "page 1, page 2"
    worker.signal(signal.SIGTERM)
    assert worker.wait() == 0
    assert store.get(task_id).progress == "page 3"
