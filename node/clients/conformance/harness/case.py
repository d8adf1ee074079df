"""Starts the drivers and proxies of one case, and cleans up after it."""

import socket
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path

from .cluster import Cluster
from .driver import Driver
from .proxy import Proxy
from .store import Store


class Case:
    """The processes and sockets of one case."""

    def __init__(self, store: Store, directory: Path, cleanup: ExitStack) -> None:
        self._store = store
        self._directory = directory
        self._cleanup = cleanup
        self._drivers: list[Driver] = []
        self._proxies: list[Proxy] = []
        cleanup.callback(self._report)
        self.proxy = self.add_proxy(store.cluster)

    def add_proxy(self, cluster: Cluster) -> Proxy:
        """Start another proxy."""
        self._proxies.append(proxy := Proxy(cluster))
        self._cleanup.callback(proxy.close)
        return proxy

    def closed_endpoint(self) -> str:
        """Return an address that refuses connections."""
        reserved = self._cleanup.enter_context(socket.socket())
        reserved.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{reserved.getsockname()[1]}"

    def start(
        self,
        client: str,
        *endpoints: str,
        deadline_ms: int = 60_000,
        environment: Mapping[str, str] | None = None,
        **settings: str | Path,
    ) -> Driver:
        """Start a driver, by default behind the case's proxy. `ca_file` sets `TASKSTORE_CA_FILE`."""
        settings["namespace"] = self._store.namespace
        if endpoints or "credentials_dir" not in settings:
            settings["endpoints"] = ",".join(endpoints or [self.proxy.endpoint])
        variables = {f"TASKSTORE_{name.upper()}": str(value) for name, value in settings.items()}
        variables |= {"DRIVER_DEADLINE_MS": str(deadline_ms), **(environment or {})}
        driver = Driver(client, variables, self._directory / f"driver-{len(self._drivers)}.log")
        self._drivers.append(driver)
        self._cleanup.callback(driver.kill)
        return driver

    def start_test_helper(self, client: str) -> Driver:
        """Start a driver on the client's test helper, which needs no store."""
        return self.start(client, self.closed_endpoint(), environment={"DRIVER_TEST_HELPER": "1"})

    def _report(self) -> None:
        """Print what happened. Pytest shows it if the case has failed."""
        for driver in self._drivers:
            print(f"--- {driver.client} driver", *driver.transcript[-40:], driver.stderr[-3_000:], sep="\n")  # noqa: T201
        for proxy in self._proxies:
            print(f"--- proxy {proxy.endpoint}", *proxy.requests[-40:], sep="\n")  # noqa: T201
        # A killed driver has no exit status in which Go's race detector could report.
        for driver in self._drivers:
            assert "DATA RACE" not in driver.stderr
