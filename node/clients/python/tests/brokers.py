"""Brokers for fault injection: a store of three members, Redis, and Redis with Sentinel."""

import os
import re
import signal
import subprocess
import urllib.request
from collections.abc import Mapping
from contextlib import closing, suppress
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, Protocol

from conftest import Member, free_ports, taskstore_binary, until
from redis import Redis, RedisError

from taskstore import Store

BENCH_SECONDS = 600
LONG_DEADLINE = "deadline=30"
"""On a loaded machine, a failover can outlast a producer's default deadline."""


class Broker(Protocol):
    """What a failure scenario needs from a broker."""

    settings: Mapping[str, object]
    """Settings of Celery."""

    def left(self) -> int:
        """Return how many tasks are not finished."""

    def restart(self, number: signal.Signals) -> None:
        """Stop the broker with a signal, and restart it."""

    def kill_leader(self) -> None:
        """Kill the leader."""

    def close(self) -> None:
        """End all processes."""


def tasks_left(store: Store) -> int:
    """Return how many tasks of Celery are not finished."""
    stats: Any = store.stats("celery")
    return sum(stats[state] for state in ("pending", "scheduled", "available", "running", "retryable"))


class OneMember:
    """`taskstore dev`."""

    def __init__(self, directory: Path, lease: float) -> None:
        self._member = Member(directory / "store")
        self.settings = {
            "broker_url": f"taskstore+http://{self._member.endpoint}/shop?lease={lease}&{LONG_DEADLINE}"
        }
        self._store = Store(self._member.endpoint, namespace="shop")

    def left(self) -> int:
        return tasks_left(self._store)

    def restart(self, number: signal.Signals) -> None:
        self._member.process.send_signal(number)
        self._member.process.wait()
        assert self._member.start()

    def close(self) -> None:
        self._store.close()
        self._member.kill()


def is_ready(host: str) -> bool:
    """Return whether a Service would send requests to this member."""
    with suppress(OSError), closing(HTTPConnection(host, 7403, timeout=1)) as connection:
        connection.request("GET", "/ready")
        return connection.getresponse().status == HTTPStatus.OK
    return False


class Cluster:
    """The store of `taskstore bench`: three members, with a load of their own."""

    def __init__(self, directory: Path) -> None:
        command = [
            taskstore_binary(),
            "bench",
            "--scenarios=cycle",
            "--clients=4",
            f"--seconds={BENCH_SECONDS}",
        ]
        self._bench = subprocess.Popen(
            [*command, f"--dir={directory}"], stdout=subprocess.DEVNULL, start_new_session=True
        )
        until(lambda: self._leader() is not None, "the leader")
        self.hosts = sorted(self._members())
        until(lambda: all(map(is_ready, self.hosts)), "all members to be ready")
        (self.authority,) = directory.glob("*/m1.tls/ca.crt")
        """Their certificates are for `localhost`."""

    def _members(self) -> dict[str, int]:
        """Return the process of each address."""
        found = {}
        for directory in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                host = re.search(r"--listen-ip=([^\0]+)", (directory / "cmdline").read_text())
                parent = re.search(r"^PPid:\s*(\d+)", (directory / "status").read_text(), re.MULTILINE)
                if parent and int(parent[1]) == self._bench.pid and host:
                    found[host[1]] = int(directory.name)
        return found

    def _leader(self) -> int | None:
        for host, process in self._members().items():
            with suppress(OSError):
                with urllib.request.urlopen(f"http://{host}:7403/metrics", timeout=1) as response:
                    if re.search(r"raft_leads(\{.*\})? 1$", response.read().decode(), re.MULTILINE):
                        return process
        return None

    def kill_leader(self) -> None:
        """Kill the leader."""
        leader = self._leader()
        assert leader
        os.kill(leader, signal.SIGKILL)

    def close(self) -> None:
        os.killpg(self._bench.pid, signal.SIGKILL)
        self._bench.wait()


class ThreeMembers(Cluster):
    """Celery's settings for three members."""

    def __init__(self, directory: Path, lease: float) -> None:
        super().__init__(directory)
        endpoints = ",".join(f"{host}:7400" for host in self.hosts)
        trust = f"server_name=localhost&ca_file={self.authority}"
        self.settings = {
            "broker_url": f"taskstore+https://{endpoints}/shop?lease={lease}&{trust}&{LONG_DEADLINE}"
        }
        urls = [f"https://{host}:7400" for host in self.hosts]
        self._store = Store(urls, namespace="shop", server_name="localhost", ca_file=self.authority)

    def left(self) -> int:
        return tasks_left(self._store)

    def close(self) -> None:
        self._store.close()
        super().close()


class RedisServer:
    """One `redis-server` with its own defaults."""

    def __init__(self, directory: Path, *words: str, file: Path | None = None) -> None:
        directory.mkdir()
        (self.port,) = free_ports(1)
        self.client = Redis(port=self.port)
        where = ["--port", str(self.port), "--bind", "127.0.0.1", "--dir", str(directory)]
        self._command = ["redis-server", *([str(file)] if file else []), *where, *words]
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(self._command, stdout=subprocess.DEVNULL)
        until(self._answers, "an answer of Redis")

    def _answers(self) -> bool:
        with suppress(RedisError):
            return bool(self.client.ping())
        return False

    def left(self) -> int:
        client: Any = self.client
        return int(client.llen("celery") + client.hlen("unacked"))

    def close(self) -> None:
        self.client.close()
        self.process.kill()
        self.process.wait()


def timeout(seconds: float) -> dict[str, object]:
    """Return options that set the visibility timeout, which defaults to an hour."""
    return {"visibility_timeout": seconds, "unacked_restore_interval": 0.5, "unacked_restore_throttle": 1}


class OneRedis:
    """Redis with its default configuration."""

    def __init__(self, directory: Path, lease: float) -> None:
        self._server = RedisServer(directory / "redis")
        url = f"redis://127.0.0.1:{self._server.port}/0"
        self.settings = {"broker_url": url, "broker_transport_options": timeout(lease)}

    def left(self) -> int:
        return self._server.left()

    def restart(self, number: signal.Signals) -> None:
        self._server.process.send_signal(number)
        self._server.process.wait()
        self._server.start()

    def close(self) -> None:
        self._server.close()


class ThreeRedis:
    """Redis with two replicas and three sentinels, which fail over when the test allows it."""

    def __init__(self, directory: Path, lease: float) -> None:
        self._primary = RedisServer(directory / "0")
        port = self._primary.port
        replicas = [RedisServer(directory / str(n), "--replicaof", "127.0.0.1", str(port)) for n in (1, 2)]
        until(lambda: self._info("connected_slaves") == len(replicas), "both replicas")
        self._servers = [self._primary, *replicas]
        for number in range(3):
            file = directory / f"sentinel{number}.conf"
            file.write_text(f"""
                sentinel monitor shop 127.0.0.1 {port} 2
                sentinel down-after-milliseconds shop 600000
                sentinel failover-timeout shop 5000
            """)
            self._servers.append(RedisServer(directory / f"sentinel{number}", "--sentinel", file=file))
        sentinels = self._servers[-3:]
        for one in sentinels:
            until(lambda one=one: self._known(one) == len(sentinels) - 1, "the other sentinels")
        self.settings = {
            "broker_url": ";".join(f"sentinel://127.0.0.1:{one.port}" for one in sentinels),
            "broker_transport_options": {**timeout(lease), "master_name": "shop"},
        }

    def _info(self, name: str) -> int:
        facts: Any = self._primary.client.info()
        return int(facts[name])

    @staticmethod
    def _known(server: RedisServer) -> int:
        facts: Any = server.client.execute_command("SENTINEL", "SENTINELS", "shop")
        return len(facts)

    def left(self) -> int:
        for server in self._servers[:3]:
            with suppress(RedisError):
                facts: Any = server.client.info()
                if facts["role"] == "master":
                    return server.left()
        return 1

    def kill_leader(self) -> None:
        self._primary.process.kill()

    def miss_the_primary(self) -> None:
        """Let the sentinels choose another primary if this one is silent for a second."""
        for server in self._servers[3:]:
            server.client.execute_command("SENTINEL", "SET", "shop", "down-after-milliseconds", 1_000)

    def close(self) -> None:
        for server in self._servers:
            server.close()
