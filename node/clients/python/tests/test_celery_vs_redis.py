"""Failure scenarios on a store and on Redis. docs/celery.md compares the results.

Redis has its defaults, and both give back the tasks of a silent worker after the same time. What happens on
Redis depends on timing, so those cases run only with `cargo verify --all`.
"""

import os
import signal
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from brokers import Broker, OneMember, OneRedis, ThreeMembers, ThreeRedis
from conftest import LEASE, Member, until
from kombu.exceptions import OperationalError
from shop import Shop, kill

STORE, REDIS = OneMember, OneRedis
IS_FULL_RUN = os.environ.get("TASKSTORE_TRIALS") == "all"


@pytest.fixture
def play(tmp_path: Path, member: Member) -> Iterator[Callable[[type[Broker]], tuple[Shop, Broker]]]:
    """Open a shop on a broker."""
    opened: list[Shop | Broker] = []

    def start(kind: type[Broker]) -> tuple[Shop, Broker]:
        if kind in {OneRedis, ThreeRedis} and not IS_FULL_RUN:
            pytest.skip("the Redis cases run with --all")
        broker = kind(tmp_path, LEASE)
        opened.append(broker)
        shop = Shop(tmp_path, broker.settings, member.endpoint)
        opened.append(shop)
        return shop, broker

    yield start
    for one in reversed(opened):
        one.close()


Play = "Callable[[type[Broker]], tuple[Shop, Broker]]"


def runs(shop: Shop, broker: Broker, name: str) -> int:
    """Return how often a task ran, once it has run again or nothing is left of it."""
    until(lambda: shop.count(name) > 1 or (shop.count(f"{name}-ended") and not broker.left()))
    return shop.count(name)


@pytest.mark.parametrize(("kind", "again"), [(STORE, False), (REDIS, True)])
def test_task_with_an_eta_of_twice_the_lease(play: Play, kind: type[Broker], *, again: bool) -> None:
    shop, broker = play(kind)
    shop.worker()
    shop.send("run", f"{kind.__name__}-late", 0, countdown=2 * LEASE)
    assert (runs(shop, broker, f"{kind.__name__}-late") > 1) == again


@pytest.mark.parametrize(("kind", "again"), [(STORE, False), (REDIS, True)])
def test_task_of_three_leases(play: Play, kind: type[Broker], *, again: bool) -> None:
    shop, broker = play(kind)
    shop.worker()
    shop.send("run", f"{kind.__name__}-long", 3 * LEASE)
    assert (runs(shop, broker, f"{kind.__name__}-long") > 1) == again


@pytest.mark.parametrize("kind", [STORE, REDIS])
def test_killed_worker_loses_nothing(play: Play, kind: type[Broker]) -> None:
    shop, _ = play(kind)
    first = shop.worker()
    names = [f"{kind.__name__}-kill-{number}" for number in range(6)]
    for name in names:
        shop.send("run", name, 0, f"{names[0]}-gate")
    # Celery loses a task if its worker dies between popping it from Redis and recording it as unacknowledged.
    until(lambda: shop.count(names[0]) and shop.log(first).count("] received") == len(names))
    kill(first)
    shop.open(f"{names[0]}-gate")
    shop.worker()
    until(lambda: all(shop.count(f"{name}-ended") for name in names), "the end of all tasks")


@pytest.mark.parametrize(
    ("kind", "number", "is_all_done"),
    [
        (STORE, signal.SIGTERM, True),
        (REDIS, signal.SIGTERM, True),
        (STORE, signal.SIGKILL, True),
        (REDIS, signal.SIGKILL, False),
    ],
)
def test_restart_of_the_broker(
    play: Play, kind: type[Broker], number: signal.Signals, *, is_all_done: bool
) -> None:
    shop, broker = play(kind)
    shop.worker()
    names = [f"{kind.__name__}-{number.name}-{one}" for one in range(20)]
    for name in names:
        shop.send("run", name, 0, f"{names[0]}-gate")  # So most tasks are still at the broker.
    until(lambda: shop.count(names[0]))
    broker.restart(number)
    shop.open(f"{names[0]}-gate")
    shop.send("run", f"{names[0]}-next", 0)
    until(lambda: shop.count(f"{names[0]}-next-ended") and not broker.left(), "the end of all tasks")
    assert all(shop.count(name) for name in names) == is_all_done


def test_store_failover_under_load(play: Play) -> None:
    shop, broker = play(ThreeMembers)
    shop.worker()
    names = [f"ThreeMembers-{number}" for number in range(400)]
    for number, name in enumerate(names):
        if number == len(names) // 2:
            broker.kill_leader()
        shop.send("run", name, 0)
    until(lambda: not broker.left(), "the end of all tasks")
    assert [name for name in names if not shop.count(name)] == []


def test_producers_get_errors_while_redis_has_no_primary(play: Play) -> None:
    """Whether unreplicated tasks survive is a matter of timing, so nothing is asserted about them."""
    shop, broker = play(ThreeRedis)
    shop.send("run", "ThreeRedis-before", 0)
    broker.kill_leader()
    with pytest.raises(OperationalError):
        shop.send("run", "ThreeRedis-while", 0)
    assert isinstance(broker, ThreeRedis)
    broker.miss_the_primary()
    until(lambda: is_sent(shop, "ThreeRedis-after"), "another primary")


def is_sent(shop: Shop, name: str) -> bool:
    """Send a task, and return whether the broker has taken it."""
    try:
        shop.send("run", name, 0)
    except OperationalError:
        return False
    return True
