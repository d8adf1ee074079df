"""Real members on loopback, bootstrapped as the operator does it."""

import http.client
import itertools
import json
import os
import shutil
import signal
import socket
import ssl
import subprocess
from contextlib import closing, suppress
from functools import cached_property
from pathlib import Path
from typing import Any

from . import grpc
from .certs import SERVER_NAME, Authority
from .wait import TIMEOUT, until

CLUSTER_ID = "conformance"
CLIENT_PORT, ADMIN_PORT = 7400, 7401
INCARNATION = 40
"""From incarnation 32 on, tokens and revisions exceed the integers that a double can hold."""

_hosts = itertools.cycle(range(1, 251))


def own_address() -> str:
    """Return a loopback address that no other process uses, so that the default ports are free."""
    pid = os.getpid()
    return f"127.{64 | pid >> 8 & 63}.{pid & 255}.{next(_hosts)}"


class Member:
    """A `taskstore member` process."""

    def __init__(self, directory: Path, authority: Authority, incarnation: int, number: int) -> None:
        self.id = incarnation << 32 | number
        self.host = own_address()
        self.name = f"m{number}.i{incarnation}.{CLUSTER_ID}.taskstore"
        self.log = directory / "log"
        tls, data = directory / "tls", directory / "data"
        tls.mkdir(parents=True)
        data.mkdir()
        shutil.copy(authority.file, tls / "ca.crt")
        for port, name in ("peer", self.name), ("client", SERVER_NAME):
            pair = authority.issue(name)
            shutil.copy(pair.certificate, tls / f"{port}.crt")
            shutil.copy(pair.key, tls / f"{port}.key")
        self.identity = grpc.encode((1, CLUSTER_ID), (2, incarnation), (3, self.id), (4, self.name))
        self._command = [
            *(os.environ["TASKSTORE"], "member", f"--data-dir={data}", f"--tls-dir={tls}"),
            *(f"--cluster-id={CLUSTER_ID}", f"--incarnation={incarnation}", f"--member-id={self.id}"),
            *(f"--volume-uid={self.name}", f"--name={self.host}", f"--listen-ip={self.host}"),
            f"--log-budget-bytes={64 << 20}",
        ]
        self.start()

    def start(self) -> None:
        """Start the process."""
        with self.log.open("ab") as log:
            self._process = subprocess.Popen(self._command, stdout=log, stderr=log)

    def kill(self) -> None:
        """Kill the process, as a crash would."""
        self._process.kill()
        self._process.wait()

    def freeze(self) -> None:
        """Suspend the process."""
        self._process.send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        """Continue after `freeze`."""
        self._process.send_signal(signal.SIGCONT)

    def admin(self, operator: ssl.SSLContext, method: str, request: bytes) -> None:
        """Call the admin port, and retry until the call succeeds."""

        def attempt() -> bool:
            assert self._process.poll() is None, f"the member exited:\n{self.log.read_text()}"
            with (
                suppress(OSError),
                socket.create_connection((self.host, ADMIN_PORT), TIMEOUT) as plain,
                operator.wrap_socket(plain, server_hostname=self.name) as connection,
            ):
                return grpc.call(connection, f"/taskstore.v1.Admin/{method}", request)
            return False

        until(attempt, f"{method} on {self.name}")


class Cluster:
    """A store. Use it in a `with` block."""

    def __init__(self, directory: Path, size: int = 1, incarnation: int = INCARNATION) -> None:
        self.incarnation = incarnation
        self.authority = Authority(directory / "ca")
        self.members: list[Member] = []
        self._directory = directory
        self._size = size
        self._tls = self.tls("http/1.1")

    def __enter__(self) -> Cluster:
        try:
            self._bootstrap()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for member in self.members:
            member.kill()
            print(f"--- member {member.host}", member.log.read_text()[-3_000:], sep="\n")  # noqa: T201
        shutil.rmtree(self._directory)

    def _bootstrap(self) -> None:
        for number in range(1, self._size + 1):
            self.members.append(
                Member(self._directory / f"m{number}", self.authority, self.incarnation, number)
            )
        operator = self.operator
        for member in self.members:
            member.admin(operator, "Format", grpc.encode((1, member.identity)))
        voters = grpc.encode(*((1, grpc.encode((1, one.id), (2, one.host))) for one in self.members))
        for member in self.members:
            member.admin(operator, "Initialize", voters)
        self.request("GET", "/v1/queues")

    def tls(self, protocol: str) -> ssl.SSLContext:
        """Return a TLS context for connections to the members."""
        context = ssl.create_default_context(cafile=self.authority.file)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.set_alpn_protocols([protocol])
        return context

    @cached_property
    def operator(self) -> ssl.SSLContext:
        """The TLS context for the admin port."""
        context = self.tls("h2")
        context.load_cert_chain(*self.authority.issue(f"operator.{CLUSTER_ID}.taskstore"))
        return context

    @cached_property
    def openapi(self) -> Any:
        """The store's OpenAPI document."""
        return self.request("GET", "/v1/openapi.json")

    def leader(self) -> Member:
        """Wait for a leader and return it."""

        def find() -> Member | None:
            leaders = [
                int(one["id"]) for one in self.request("GET", "/v1/members")["members"] if one["leads"]
            ]
            return next((member for member in self.members if member.id in leaders), None)

        return until(find, "a leader")

    def request(self, method: str, path: str, body: object = None, *, is_valid: bool = True) -> Any:
        """Send a request without any client under test, until a member serves it or rejects it."""
        members = itertools.cycle(self.members)

        def attempt() -> tuple[int, bytes] | None:
            host = next(members).host
            with (
                suppress(OSError, http.client.HTTPException),
                socket.create_connection((host, CLIENT_PORT), TIMEOUT) as plain,
                closing(http.client.HTTPConnection(host)) as connection,
            ):
                connection.sock = self._tls.wrap_socket(plain, server_hostname=SERVER_NAME)
                connection.request(method, path, None if body is None else json.dumps(body))
                response = connection.getresponse()
                if response.status not in {503, 504}:
                    return response.status, response.read()
            return None

        status, content = until(attempt, f"{method} {path}")
        assert (status < 300) == is_valid, content
        return json.loads(content)
