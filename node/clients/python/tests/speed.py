"""Measures empty tasks a second: Celery on a store and on Redis, in turns, and the workers of this package.

`python3 tests/speed.py ROUNDS TASKS` prints the medians, and for creates one by one also the slowest and the
fastest turn. `TASKSTORE` names the program of the store. It must be a release build: those for tests check
themselves, and a create takes several times as long there.
"""

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from statistics import median

from brokers import RedisServer
from celery import Celery
from conftest import Member, until

from taskstore import Store

CELERY = """
import os, time
from celery import Celery

app = Celery("speed", broker=os.environ["BROKER"])
app.conf.task_acks_late = True
app.conf.task_ignore_result = True

@app.task
def work(path):
    if path:
        with open(path, "w") as file:
            file.write(str(time.monotonic()))
"""
OWN = """
import sys, time
from taskstore import Worker

worker = Worker(processes="processes" in sys.argv)

@worker.handler("speed")
def work(task):
    if task.payload:
        with open(task.payload, "w") as file:
            file.write(str(time.monotonic()))

if __name__ == "__main__":
    worker.run()
"""
COMPILED = tempfile.TemporaryDirectory()
POOLS = {"prefork": ["--concurrency=2"], "threads": ["--pool=threads", "--concurrency=10"]}


TURNS, TASKS_OF_TURN = 40, 50
"""Creates one by one are compared in many short turns, since other programs disturb each one differently."""


def creates(urls: dict[str, str]) -> None:
    """Print one producer's create rate and CPU time per task for each broker."""
    apps = {broker: Celery(broker=url, set_as_current=False) for broker, url in urls.items()}
    found: dict[str, list[tuple[float, float]]] = {broker: [] for broker in urls}
    for turn in range(TURNS + 1):
        for broker, app in apps.items():
            begin, used = time.monotonic(), time.process_time()
            for _ in range(TASKS_OF_TURN):
                app.send_task("speed.turn", [""], queue="turns", ignore_result=True)
            took, used = time.monotonic() - begin, time.process_time() - used
            if turn:  # The first one connects.
                found[broker].append((TASKS_OF_TURN / took, 1e6 * used / TASKS_OF_TURN))
    for broker, turns in found.items():
        speeds, times = zip(*turns, strict=True)
        spread = f"{min(speeds):,.0f} to {max(speeds):,.0f}"
        print(f"one by one, {broker:33} created {median(speeds):7,.0f}, {spread}; {median(times):.0f} µs")  # noqa: T201
        apps[broker].close()


def worked(directory: Path, command: list[str], variables: dict[str, str], tasks: int) -> float:
    """Return a worker's throughput. The first and last task record the time."""
    paths = [directory / "speed.py", *(Path(directory, name) for name in ("first", "last"))]
    # Cache bytecode, so that processes start as fast as with an installed package.
    compiled = {
        "PYTHONDONTWRITEBYTECODE": "",
        "PYTHONPYCACHEPREFIX": str(Path(tempfile.gettempdir(), "speed")),
    }
    path = os.pathsep.join([str(directory), *sys.path])
    environment = {**os.environ, **compiled, "PYTHONPATH": path, **variables}
    with (directory / "log").open("wb") as log:
        worker = subprocess.Popen(
            [sys.executable, *command], env=environment, cwd=directory, stdout=log, stderr=log
        )
    until(lambda: all(path.exists() and path.read_text() for path in paths), "the end of the tasks")
    worker.terminate()
    worker.wait()
    first, last = (float(path.read_text()) for path in paths[1:])
    return tasks / (last - first)


def celery(url: str, pool: str, tasks: int) -> tuple[float, float]:
    """Return the throughput of one producer and of a Celery worker."""
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        (directory / "speed.py").write_text(CELERY)
        app = Celery(broker=url)

        def send(path: str) -> None:
            app.send_task("speed.work", [path], ignore_result=True)

        send(str(directory / "first"))
        begin = time.monotonic()
        for _ in range(tasks):
            send("")
        created = tasks / (time.monotonic() - begin)
        send(str(directory / "last"))
        app.close()
        command = ["-m", "celery", "--app=speed", "worker", *POOLS[pool]]
        return created, worked(directory, command, {"BROKER": url}, tasks)


def own(endpoint: str, kind: str, tasks: int) -> tuple[float, float]:
    """Return the same for a worker of this package."""
    with tempfile.TemporaryDirectory() as name, Store(endpoint, namespace="own") as store:
        directory = Path(name)
        (directory / "speed.py").write_text(OWN)
        begin = time.monotonic()
        store.create_many("speed", [str(directory / "first"), *[""] * tasks, str(directory / "last")])
        created = tasks / (time.monotonic() - begin)
        variables = {"TASKSTORE_ENDPOINTS": endpoint, "TASKSTORE_NAMESPACE": "own"}
        return created, worked(directory, ["speed.py", kind], variables, tasks)


def main(rounds: int, tasks: int) -> None:
    """Run all measurements, interleaved."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as name:
        member = Member(Path(name, "store"))
        always = RedisServer(Path(name, "always"), "--appendonly", "yes", "--appendfsync", "always")
        default = RedisServer(Path(name, "default"))
        brokers = {
            "a store": f"taskstore+http://{member.endpoint}/celery",
            "Redis, appendfsync always": f"redis://127.0.0.1:{always.port}",
            "Redis, its default": f"redis://127.0.0.1:{default.port}",
        }
        runs: dict[str, Callable[[], tuple[float, float]]] = {}
        for pool in POOLS:
            for broker, url in brokers.items():
                runs[f"Celery, {pool}, {broker}"] = lambda url=url, pool=pool: celery(url, pool, tasks)
        for kind in ("threads", "processes"):
            runs[f"taskstore, {kind}"] = lambda kind=kind: own(member.endpoint, kind, 5 * tasks)
        try:
            creates(brokers)
            found = [{name: run() for name, run in runs.items()} for _ in range(rounds)]
        finally:
            member.kill()
            always.close()
            default.close()
    for run in runs:
        created, done = (median(one[run][part] for one in found) for part in (0, 1))
        print(f"{run:45} created {created:7,.0f}  worked {done:7,.0f}", flush=True)  # noqa: T201


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
