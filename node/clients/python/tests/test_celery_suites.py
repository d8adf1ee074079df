"""Runs the tests with which Kombu and Celery check their brokers. Both come from the source packages.

Celery's suite takes a quarter of an hour, so a part of it runs by default, and all with `CELERY_SUITE=all`.
Some of its tasks write to a Redis beside the broker.
"""

import os
from pathlib import Path

import pytest
import suites
from brokers import RedisServer
from conftest import Member, sample

KOMBU = """
import os

import kombu
import pytest

import taskstore.celery

from .common import BaseEventLoop, BaseExchangeTypes, BaseMessage, BasePriority, BasicFunctionality

@pytest.fixture
def connection():
    with kombu.Connection(os.environ["TEST_BROKER"]) as connection:
        yield connection

@pytest.fixture
def turned_connection():
    url = os.environ["TEST_BROKER"] + "-turned"  # These tests leave messages in the same queues.
    with kombu.Connection(url, transport_options={"highest_first": True}) as connection:
        yield connection

@pytest.fixture
def invalid_connection():
    return kombu.Connection("taskstore+http://127.0.0.1:1", connect_timeout=0.5)

class test_basics(BasicFunctionality):
    pass

class test_exchanges(BaseExchangeTypes):
    pass

class test_messages(BaseMessage):
    pass

class test_event_loop(BaseEventLoop):
    pass

class test_priorities(BasePriority):
    PRIORITY_ORDER = "desc"

class test_turned_priorities(BasePriority):
    @pytest.fixture
    def connection(self, turned_connection):
        return turned_connection
"""
"""`BaseTimeToLive` is left out, as workers drop expired tasks, and `BaseFailover`, as one URL is enough."""
ALL = tuple(f"t/integration/test_{name}.py" for name in ("inspect", "tasks", "canvas"))
CHAINS = (
    "simple_chain",
    "complex_chain",
    "group_in_center_of_chain",
    "nested_chain_group_mid",
    "task_replaced_with_chain",
    "chain_of_task_a_group_and_a_chord",
    "chain_of_chords_with_two_tasks",
    "header_failure_fails_the_chords_after_it",
)
CHORDS = (
    "empty_header_chord",
    "parallel_chords",
    "chord_in_chain_with_args",
    "chord_in_chords_with_chains",
    "nested_chord_group",
    "nested_chord_group_chain_group_tail",
    "chord_header_task_replaced_with_chain",
    "chord_body_task_replaced_with_chain",
    "error_propagates_to_chord_from_simple",
    "error_propagates_to_chord_from_chain",
    "error_propagates_to_chord_from_group",
)
"""Short tests of each shape. Both classes as a whole take minutes."""
PART = (
    "t/integration/test_inspect.py",
    "t/integration/test_tasks.py::test_task_replacement",
    "t/integration/test_canvas.py::test_link_error",
    "t/integration/test_canvas.py::test_group",
    *(f"t/integration/test_canvas.py::test_chain::test_{name}" for name in CHAINS),
    *(f"t/integration/test_canvas.py::test_chord::test_{name}" for name in CHORDS),
)
LEFT_OUT = {
    "test_scheduled": "No worker has tasks for later, because the store holds them",
    "test_replaced_task_nesting_level_0": "With Redis it fails, too, if the worker is fast",
    "test_trace_log_arguments": "With Redis it fails, too: it reads the log too early",
    "test_error_propagates_from_chord and not chord2": "Celery expects it to fail with Redis",
    "test_chord_header_id_duplicated_on_rabbitmq_msg_duplication": "The suite expects it of RabbitMQ alone",
}
LARGE = dict.fromkeys(
    ("test_large_group", "test_large_header", "test_chain_to_a_chord_with_large_header"),
    "It takes a minute",
)


def run(directory: Path, member: Member, *words: str, redis: int = 0) -> None:
    """Run a suite against a store."""
    url = f"taskstore+http://{member.endpoint}/suite"
    variables = {
        "TEST_BROKER": url,
        "TEST_BACKEND": url,
        "REDIS_HOST": "127.0.0.1",
        "REDIS_PORT": str(redis),
    }
    suites.run(directory, variables, *words)


def test_kombu_suite(tmp_path: Path, member: Member) -> None:
    directory = suites.source("kombu", tmp_path)
    (directory / "t/integration/test_taskstore.py").write_text(KOMBU)
    run(directory, member, "t/integration/test_taskstore.py")


def test_celery_suite(tmp_path: Path, member: Member, pytestconfig: pytest.Config) -> None:
    directory = suites.source("celery", tmp_path)
    is_all = os.environ.get("CELERY_SUITE") == "all"
    left_out = suites.but(LEFT_OUT if is_all else {**LEFT_OUT, **LARGE})
    server = RedisServer(tmp_path / "redis")
    try:
        tests = ALL if is_all else sample(pytestconfig, PART)
        words = ("-pcelery.contrib.pytest", "-k", left_out, *tests)
        run(directory, member, *words, redis=server.port)
    finally:
        server.close()
