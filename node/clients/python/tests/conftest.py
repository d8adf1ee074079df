"""Fixtures that run real members and worker processes."""

import asyncio
import atexit
import inspect
import itertools
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
lazy import uvloop

from taskstore import Store, clock

TIMEOUT = 120.0
"""Upper limit for any wait in a test."""
LEASE = 6.0
"""The shortest safe lease: a loaded machine can stall for two thirds of it."""
PACKAGE = Path(__file__).parents[1]
PROCESS = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
PORTS = itertools.cycle(range(10_000 + 1_000 * PROCESS, 11_000 + 1_000 * PROCESS))
"""Each test process has its own port range, below the ephemeral ports."""
LONG_TESTS = re.compile(r"test_(celery(_vs_redis|_rbac)?|migration|sqs_clients)\.py")
"""These start Celery workers or build other SDKs. A sample has a quarter of them."""


def _install_entry_points() -> None:
    """Register the package's entry points as if it were installed. Subprocesses inherit `sys.path`."""
    directory = tempfile.mkdtemp(prefix="taskstore-metadata-")
    atexit.register(shutil.rmtree, directory)
    write = "import sys, flit_core.buildapi as b; b.prepare_metadata_for_build_wheel(sys.argv[1])"
    variables = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    subprocess.run([sys.executable, "-c", write, directory], cwd=PACKAGE, env=variables, check=True)
    sys.path.append(directory)


_install_entry_points()


def until(condition: Callable[[], object], what: str = "a condition") -> None:
    """Poll until the condition is true."""
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline, f"timed out after {TIMEOUT} s waiting for {what}"
        time.sleep(0.02)


@contextmanager
def simulated_waits() -> Iterator[list[float]]:
    """Record this thread's sleeps. Only they advance its clock, so the machine's load does not matter."""
    waits: list[float] = []
    thread, monotonic, sleep = threading.get_ident(), time.monotonic, time.sleep
    start = monotonic()

    def now() -> float:
        return start + sum(waits) if threading.get_ident() == thread else monotonic()

    def wait(seconds: float) -> None:
        if threading.get_ident() == thread:
            waits.append(seconds)
        else:
            sleep(seconds)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(time, "monotonic", now)
        patch.setattr(clock, "monotonic", now)
        patch.setattr(time, "sleep", wait)
        yield waits


def taskstore_binary() -> str:
    return os.environ.get("TASKSTORE") or shutil.which("taskstore") or "taskstore"


class Member:
    """`taskstore dev` on free ports."""

    def __init__(self, directory: Path, *more: str) -> None:
        self.directory = directory
        # Another process may take a free port before the member does.
        for _ in range(5):
            self.port, self.health_port = free_ports(2)
            self.command = [
                taskstore_binary(),
                "dev",
                *("--data-dir", str(directory)),
                *("--client-port", str(self.port)),
                *("--health-port", str(self.health_port)),
                *more,
            ]
            if self.start():
                return
        pytest.fail(f"no member starts: {self.command}")

    @property
    def endpoint(self) -> str:
        return f"127.0.0.1:{self.port}"

    def start(self) -> bool:
        """Start the member and wait until it is ready. Return False if it exited."""
        self.process = subprocess.Popen(self.command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        until(lambda: self._is_ready() or self.process.poll() is not None, "the member's readiness")
        return self.process.poll() is None

    def _is_ready(self) -> bool:
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.health_port}/ready", timeout=1) as response:
                return bool(response.status == 200)
        except urllib.error.HTTPError as error:
            error.close()
            return False
        except OSError:
            return False

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def stop(self) -> None:
        self.process.terminate()
        assert self.process.wait(TIMEOUT) == 0


def free_ports(count: int) -> list[int]:
    return list(itertools.islice(filter(is_free, PORTS), count))


def is_free(port: int) -> bool:
    try:
        socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True


@pytest.fixture(scope="session")
def member(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Member]:
    """A shared member, which no test may kill."""
    member = Member(tmp_path_factory.mktemp("member"))
    yield member
    member.kill()


@pytest.fixture
def own_member(tmp_path: Path) -> Iterator[Member]:
    """A member private to the test."""
    member = Member(tmp_path / "member")
    yield member
    member.kill()


@pytest.fixture
def namespace(request: pytest.FixtureRequest) -> str:
    """A namespace private to the test."""
    name: str = request.node.name
    prefix = "uv-" if "uvloop" in name else ""
    return (prefix + name.partition("[")[0].replace("_", "-"))[:63].strip("-")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--sample", metavar="SEED", help="run a seeded sample of the long tests, and all others")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Apply `--sample`."""
    long = [item for item in items if LONG_TESTS.fullmatch(item.path.name)]
    left_out = set(long) - set(sample(config, long))
    config.hook.pytest_deselected(items=list(left_out))
    items[:] = [item for item in items if item not in left_out]


def sample[T](config: pytest.Config, tests: Sequence[T]) -> Sequence[T]:
    """Return a quarter of the tests with `--sample`, and all of them without."""
    if (seed := config.getoption("--sample")) is None:
        return tests
    return random.Random(seed).sample(tests, (len(tests) + 3) // 4)  # noqa: S311


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Run each test that starts an event loop on uvloop too, as FastAPI applications do."""
    if re.search(r"asyncio\.run|running_worker", inspect.getsource(metafunc.function)):
        metafunc.parametrize("event_loop_name", ["asyncio", "uvloop"], indirect=True)


@pytest.fixture(autouse=True)
def event_loop_name(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if getattr(request, "param", "") == "uvloop":
        for module in asyncio, asyncio.events:
            monkeypatch.setattr(module, "new_event_loop", uvloop.new_event_loop)


@pytest.fixture
def store(member: Member, namespace: str) -> Iterator[Store]:
    with Store(member.endpoint, namespace=namespace) as store:
        yield store


class WorkerProcess:
    """A worker script in its own process group, so that it can receive Ctrl-C."""

    def __init__(self, path: Path, text: str, endpoint: str, namespace: str) -> None:
        path.write_text(text)
        variables = {
            "PYTHONPATH": os.pathsep.join(sys.path),
            "TASKSTORE_ENDPOINTS": endpoint,
            "TASKSTORE_NAMESPACE": namespace,
        }
        self.output = path.with_suffix(".log")
        with self.output.open("wb") as output:
            self.process = subprocess.Popen(
                [sys.executable, str(path)],
                env=os.environ | variables,
                cwd=path.parent,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )

    def signal(self, number: signal.Signals) -> None:
        os.killpg(self.process.pid, number) if number == signal.SIGINT else self.process.send_signal(number)

    def signal_all(self, number: signal.Signals) -> None:
        """Send a signal to each process of the worker, as service managers do."""
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(ProcessLookupError):
                if os.getsid(int(process.name)) == self.process.pid:
                    os.kill(int(process.name), number)

    def wait(self) -> int:
        return self.process.wait(TIMEOUT)


@pytest.fixture
def program(tmp_path: Path, member: Member, namespace: str) -> Iterator[Callable[[str], WorkerProcess]]:
    """Starts workers from their source."""
    started: list[WorkerProcess] = []

    def start(text: str) -> WorkerProcess:
        started.append(WorkerProcess(tmp_path / f"worker{len(started)}.py", text, member.endpoint, namespace))
        return started[-1]

    yield start
    for one in started:
        one.process.kill()
        one.process.wait()
        sys.stdout.write(one.output.read_text())
