"""Django tasks against a real store."""

import contextlib
import json
import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from conftest import TIMEOUT, Member, simulated_waits, until
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.tasks import task_backends
from django.tasks.exceptions import TaskResultDoesNotExist
from django.utils import timezone
from rbac import RbacMember, rules_from_docs

from taskstore import Failure, Release, Store, UnavailableError, Worker
from taskstore.testing import run_task

SETTINGS = """
import json, os

INSTALLED_APPS = ["taskstore.django"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}
SECRET_KEY = "a key for tests"
USE_TZ = True
TASKS = {
    "default": {
        "BACKEND": "taskstore.django.Backend",
        "QUEUES": ["default", "bills and mails"],
        "OPTIONS": {"endpoints": os.environ["ENDPOINT"], "namespace": "django"},
    },
    "patient": {
        "BACKEND": "taskstore.django.Backend",
        "OPTIONS": {"endpoints": os.environ["ENDPOINT"], "namespace": "django", "max_attempts": 3},
    },
    "guarded": {"BACKEND": "taskstore.django.Backend", "OPTIONS": json.loads(os.environ["GUARDED"])},
}
"""
TASKS = """
import os, time
from pathlib import Path
from django.dispatch import receiver
from django.tasks import task
from django.tasks.signals import task_finished
from taskstore import Failure, Release

@receiver(task_finished)
def track(task_result, **_):
    Path(f"{task_result.id}.errors").write_text(" ".join(e.exception_class_path for e in task_result.errors))

@task(takes_context=True)
def fail_once(context, gate):
    while not os.path.exists(gate):
        time.sleep(0.02)
    if context.attempt == 1:
        raise KeyError("card")

@task
def in_group(error):
    errors = {"release": Release(5), "discard": Failure("blocked", discard=True), "bug": KeyError("card")}
    raise ExceptionGroup("calls", [errors[error]])

@task
def add(a, b):
    return a + b

@task(queue_name="bills and mails", takes_context=True, priority=50)
def divide(context, a, b=0):
    return [context.attempt, a / b]

@task(backend="patient")
async def coroutine():
    return "done"
"""


@pytest.fixture(scope="module")
def rbac_member(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RbacMember]:
    """A store with the rules of the manual, and one for the test to look at it."""
    rules = rules_from_docs("celery.md", "django-worker") + "- {to: [{token: test}], may: [Read]}"
    member = RbacMember(tmp_path_factory.mktemp("rules"), rules)
    yield member
    member.kill()


def options(rbac_member: RbacMember, name: str) -> str:
    return json.dumps({"endpoints": rbac_member.endpoint, "token_file": str(rbac_member.token_file(name))})


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory, member: Member, rbac_member: RbacMember) -> Iterator[Path]:
    """A project, which this process uses as a web server does."""
    directory = tmp_path_factory.mktemp("site")
    (directory / "shop_settings.py").write_text(SETTINGS)
    (directory / "shop_tasks.py").write_text(TASKS)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("ENDPOINT", member.endpoint)
        patch.setenv("GUARDED", options(rbac_member, "web"))
        patch.setenv("DJANGO_SETTINGS_MODULE", "shop_settings")
        patch.syspath_prepend(directory)
        import django  # noqa: PLC0415

        django.setup()
        yield directory
        for alias in settings.TASKS:
            task_backends[alias].store.close()


@pytest.fixture
def worker(
    shop: Path, rbac_member: RbacMember, request: pytest.FixtureRequest
) -> Iterator[subprocess.Popen[bytes]]:
    """The worker, as `manage.py` starts it."""
    variables = os.environ | {
        "PYTHONPATH": os.pathsep.join(sys.path),
        "GUARDED": options(rbac_member, "django-worker"),
    }
    with (shop / "worker.log").open("wb") as log:
        command = [sys.executable, "-m", "django", "taskstore_worker", *getattr(request, "param", ())]
        worker = subprocess.Popen(command, env=variables, cwd=shop, stdout=log, stderr=log)
    yield worker
    worker.kill()
    worker.wait()
    sys.stdout.write((shop / "worker.log").read_text())


def ended(result: Any) -> Any:
    """Wait until a task is finished."""

    def is_finished() -> bool:
        result.refresh()
        return bool(result.is_finished)

    until(is_finished)
    return result


def test_tasks_give_results_and_errors(worker: subprocess.Popen[bytes]) -> None:
    import shop_tasks  # noqa: PLC0415

    sent = shop_tasks.add.enqueue(1, b=2)
    assert sent.status == "READY"
    done = ended(sent)
    assert (done.return_value, done.status, done.attempts, done.errors) == (3, "SUCCESSFUL", 1, [])
    assert done.enqueued_at <= done.started_at <= done.finished_at
    found = shop_tasks.add.get_result(sent.id)
    assert (found.args, found.kwargs, found.return_value) == ([1], {"b": 2}, 3)

    assert ended(shop_tasks.divide.enqueue(6, b=3)).return_value == [1, 2.0]
    failed = ended(shop_tasks.divide.enqueue(6))
    assert (failed.status, failed.attempts, failed.args) == ("FAILED", 1, [6])
    assert failed.errors[0].exception_class is ZeroDivisionError
    assert "shop_tasks.py" in failed.errors[0].traceback

    start = timezone.now().replace(microsecond=0) + timedelta(seconds=2)
    later = shop_tasks.add.using(run_after=start).enqueue(3, 4)
    assert ended(later).return_value == 7
    assert later.started_at >= start
    assert ended(shop_tasks.coroutine.enqueue()).return_value == "done"

    worker.terminate()
    assert worker.wait(TIMEOUT) == 0


@pytest.mark.usefixtures("worker")
def test_results_and_signals_describe_every_attempt(shop: Path, tmp_path: Path) -> None:
    import shop_tasks  # noqa: PLC0415

    gate, host = tmp_path / "gate", socket.gethostname()
    result = shop_tasks.fail_once.enqueue(str(gate))
    until(lambda: result.refresh() or result.started_at, "the start time")
    started = result.started_at
    assert (result.status, result.worker_ids) == ("RUNNING", [host])
    gate.touch()
    assert (ended(result).status, result.started_at, result.worker_ids) == ("FAILED", started, [host])
    assert (shop / f"{result.id}.errors").read_text() == "builtins.KeyError"

    retried = ended(shop_tasks.fail_once.using(backend="patient").enqueue(str(gate)))
    assert (retried.status, retried.worker_ids) == ("SUCCESSFUL", [host, host])
    assert retried.started_at < retried.last_attempted_at


def test_invalid_result_id_does_not_exist(shop: Path) -> None:  # noqa: ARG001
    for result_id in ("", "x" * 129, "a\nb", "\udcff", "a/b:c", "..", "missing"):
        with pytest.raises(TaskResultDoesNotExist):
            task_backends["default"].get_result(result_id)


@pytest.mark.usefixtures("worker")
def test_result_has_its_task_as_it_was_enqueued() -> None:
    import shop_tasks  # noqa: PLC0415

    for changed in (
        shop_tasks.add.using(queue_name="bills and mails", priority=7, run_after=timezone.now()),
        shop_tasks.coroutine.using(backend="default"),
    ):
        sent = changed.enqueue(*([1, 2] if changed.name == "add" else []))
        assert sent.task == changed.get_result(sent.id).task == changed
        assert ended(sent).status == "SUCCESSFUL"
        assert changed.get_result(sent.id).task == changed


@pytest.mark.parametrize("worker", [["--backend=guarded"]], indirect=True)
@pytest.mark.usefixtures("worker")
def test_documented_django_permissions_are_sufficient(rbac_member: RbacMember) -> None:
    import shop_tasks  # noqa: PLC0415

    sent = shop_tasks.add.using(backend="guarded").enqueue(1, b=2)
    assert (sent.status, sent.args, sent.kwargs, sent.backend) == ("READY", [1], {"b": 2}, "guarded")
    with Store(rbac_member.endpoint, token_file=rbac_member.token_file("test")) as store:
        assert store.result(sent.id, TIMEOUT)["value"] == 3


def test_highest_priority_comes_first(shop: Path) -> None:  # noqa: ARG001
    import shop_tasks  # noqa: PLC0415

    store = task_backends["default"].store
    priorities = {}
    for priority in (-100, -50, -10, -1, 0, 1, 10, 50, 100):
        sent = shop_tasks.add.using(priority=priority, run_after=timezone.now() + timedelta(days=1)).enqueue(
            1, 2
        )
        priorities[priority] = store.get(sent.id).priority
    assert priorities == {-100: 9, -50: 8, -10: 6, -1: 5, 0: 4, 1: 3, 10: 2, 50: 1, 100: 0}


def test_enqueue_fails_within_ten_seconds(shop: Path) -> None:  # noqa: ARG001
    import shop_tasks  # noqa: PLC0415

    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        endpoint = f"127.0.0.1:{closed.getsockname()[1]}"
        backend = type(task_backends["default"])("default", {"OPTIONS": {"endpoints": endpoint}})
        with simulated_waits() as waits, pytest.raises(UnavailableError):
            backend.enqueue(shop_tasks.add, [1, 2], {})
    assert 7 < sum(waits) < 9


def test_unknown_option_is_named(shop: Path) -> None:  # noqa: ARG001
    backend = type(task_backends["default"])
    with pytest.raises(ImproperlyConfigured, match="unknown option 'endpoint'; valid options are ca_file"):
        backend("default", {"OPTIONS": {"endpoint": "localhost"}})


def test_failure_and_release_keep_their_meaning_in_an_exception_group(shop: Path, store: Store) -> None:
    import shop_tasks  # noqa: PLC0415

    from taskstore.django.runner import run  # noqa: PLC0415

    worker = Worker(store)
    worker.handler("default")(partial(run, task_backends["default"], "worker"))

    def attempt(error: str) -> None:
        payload = {"task": shop_tasks.in_group.module_path, "args": [error], "kwargs": {}}
        run_task(worker, store.get(store.create("default", payload).id))

    with contextlib.chdir(shop):
        with pytest.raises(Release):
            attempt("release")
        with pytest.raises(Failure, check=lambda failure: failure.discard):
            attempt("discard")
        with pytest.raises(Failure, match=r"^builtins\.KeyError"):
            attempt("bug")
