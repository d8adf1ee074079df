"""Options, the choice of cases, and fixtures."""

import os
import random
from collections import defaultdict
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from harness.case import Case
from harness.cluster import Cluster
from harness.driver import CLIENTS, Driver, command, variable
from harness.proxy import Proxy
from harness.store import Store

SAMPLE_MAX = 2
"""A sample has a quarter of a case's variants, up to this many."""


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the suite's options."""
    parser.addoption("--clients", default=",".join(CLIENTS), help="the clients to check, separated by commas")
    parser.addoption("--sample", metavar="SEED", help="run a seeded sample of the variants of each case")


def chosen_clients(config: pytest.Config) -> list[str]:
    """Return the clients to check."""
    return str(config.getoption("--clients")).split(",")


def pytest_configure(config: pytest.Config) -> None:
    """Fail at once if the server or a driver is missing."""
    if not os.environ.get("TASKSTORE"):
        raise pytest.UsageError("set TASKSTORE to the path of the taskstore binary")
    for client in chosen_clients(config):
        if client not in CLIENTS:
            raise pytest.UsageError(f"--clients must be among {', '.join(CLIENTS)}, got {client!r}")
        if not command(client):
            raise pytest.UsageError(f"set {variable(client)} to the command line of the {client} driver")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Run a case for each client, or for each pair if it also takes `consumer`."""
    clients = chosen_clients(metafunc.config)
    if metafunc.definition.get_closest_marker("http_only"):
        clients = [client for client in clients if client != "rust"]
    for name in "client", "consumer":
        if name in metafunc.fixturenames:
            metafunc.parametrize(name, clients)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Apply `--sample`. Every case runs at least once."""
    if (seed := config.getoption("--sample")) is None:
        return
    variants = defaultdict(list)
    for item in items:
        variants[item.nodeid.partition("[")[0]].append(item)
    choose = random.Random(seed).sample  # noqa: S311
    kept: set[pytest.Item] = set()
    for group in variants.values():
        kept.update(choose(group, min((len(group) + 3) // 4, SAMPLE_MAX)))
    config.hook.pytest_deselected(items=[item for item in items if item not in kept])
    items[:] = [item for item in items if item in kept]


@pytest.fixture
def clients(pytestconfig: pytest.Config) -> list[str]:
    """Return all clients under test."""
    return chosen_clients(pytestconfig)


@pytest.fixture(scope="session")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Start the member that cases share."""
    with Cluster(tmp_path_factory.mktemp("cluster")) as cluster:
        yield cluster


@pytest.fixture
def store(cluster: Cluster) -> Store:
    """Return a namespace for this case alone."""
    return Store(cluster)


@pytest.fixture
def case(store: Store, tmp_path: Path) -> Iterator[Case]:
    """Start drivers and proxies."""
    with ExitStack() as cleanup:
        yield Case(store, tmp_path, cleanup)


@pytest.fixture
def proxy(case: Case) -> Proxy:
    """Return the proxy between the driver and the store."""
    return case.proxy


@pytest.fixture
def driver(case: Case, client: str) -> Driver:
    """Start a driver with the default settings."""
    return case.start(client)
