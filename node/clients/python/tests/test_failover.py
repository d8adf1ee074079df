"""Failover, lost responses and TLS, against real members."""

import asyncio
import logging
import os
import select
import shutil
import signal
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from conftest import LEASE, TIMEOUT, Member, free_ports

from taskstore import AsyncStore, OutcomeUnknownError, Store, UnavailableError
from taskstore.transport import retry


class ResponseDropper:
    """A proxy that forwards requests, but drops the responses of the first connections."""

    def __init__(self, member: Member, lost: int) -> None:
        self.lost = lost
        self._member = member
        self._server = socket.create_server(("127.0.0.1", 0))
        self.endpoint = f"127.0.0.1:{self._server.getsockname()[1]}"
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        while True:
            try:
                client, _ = self._server.accept()
            except OSError:
                return
            threading.Thread(target=self._pass_on, args=(client,), daemon=True).start()

    def _pass_on(self, client: socket.socket) -> None:
        with client, socket.create_connection(("127.0.0.1", self._member.port)) as member:
            threading.Thread(target=_copy, args=(client, member), daemon=True).start()
            if self.lost > 0:
                self.lost -= 1
                member.recv(1)
                client.shutdown(socket.SHUT_RDWR)
            else:
                _copy(member, client)

    def close(self) -> None:
        self._server.close()


def _copy(source: socket.socket, target: socket.socket) -> None:
    try:
        while data := source.recv(1 << 16):
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)
    except OSError:
        pass  # The other side has closed the connection.


class ResponseHolder(ResponseDropper):
    """A proxy that forwards one request, and holds its response until a resend or a release."""

    def __init__(self, member: Member) -> None:
        self.clients: list[socket.socket] = []
        self.is_released = threading.Event()
        super().__init__(member, lost=0)

    def _pass_on(self, client: socket.socket) -> None:
        self.clients.append(client)
        if len(self.clients) > 1:
            self.is_released.set()
            return
        with socket.create_connection(("127.0.0.1", self._member.port)) as member:
            threading.Thread(target=_copy, args=(client, member), daemon=True).start()
            self.is_released.wait(TIMEOUT)
            _copy(member, client)

    def close(self) -> None:
        super().close()
        for client in self.clients:
            client.close()


@pytest.fixture
def lossy(member: Member) -> Iterator[ResponseDropper]:
    lossy = ResponseDropper(member, lost=1)
    yield lossy
    lossy.close()


def closed_endpoint() -> str:
    """Return an address that refuses connections."""
    return f"127.0.0.1:{free_ports(1)[0]}"


def test_retry_after_a_lost_response_is_idempotent(
    member: Member, lossy: ResponseDropper, namespace: str
) -> None:
    with Store([lossy.endpoint, closed_endpoint(), member.endpoint], namespace=namespace) as store:
        assert store.create("mail", 1).existed is True, "the first attempt had created it"
        assert store.stats("mail")["created_total"] == 1
    assert lossy.lost == 0
    lossy.lost = 1
    with Store([lossy.endpoint, member.endpoint], namespace=namespace) as store:
        store.create_many("mail", [2, 3])
        [task] = store.claim("mail")
        assert store.stats("mail")["running"] == 1
        store.complete(task)


@pytest.mark.parametrize("is_resend_served", [False, True])
def test_blocking_client_reads_a_late_response(
    member: Member, namespace: str, *, is_resend_served: bool
) -> None:
    """The conformance suite covers `AsyncStore`."""
    slow = ResponseHolder(member)

    class Releasing(Store):
        def _send(self, attempt: retry.Attempt) -> Any:
            received = super()._send(attempt)
            if isinstance(received, retry.Response):
                slow.is_released.set()
            return received

    endpoints = [slow.endpoint, member.endpoint] if is_resend_served else slow.endpoint
    with Releasing(endpoints, namespace=namespace, deadline=LEASE) as store:
        assert not store.create("mail").existed
    slow.close()


@pytest.mark.parametrize("lost", [0, 1_000])
def test_error_distinguishes_unavailable_from_unknown_outcome(
    member: Member,
    namespace: str,
    caplog: pytest.LogCaptureFixture,
    monkeypatch: pytest.MonkeyPatch,
    lost: int,
) -> None:
    monkeypatch.setattr(retry, "WARN_AFTER_SECONDS", 0.1)
    silent = ResponseDropper(member, lost)
    endpoints = silent.endpoint if lost else [closed_endpoint(), closed_endpoint()]
    with Store(endpoints, namespace=namespace, deadline=LEASE) as store:
        with pytest.raises(OutcomeUnknownError if lost else UnavailableError) as error:
            store.create("mail")
        assert error.value.reason == ("OUTCOME_UNKNOWN" if lost else "UNREACHABLE")
    assert [record.levelno for record in caplog.records if record.name == "taskstore"] == [logging.WARNING]
    silent.close()


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_forked_process_gets_connections_of_its_own(store: Store) -> None:
    store.create("mail")
    children = []
    for _ in range(3):
        children.append(os.fork())
        if children[-1] == 0:
            os._exit(0 if len({store.create("mail").id for _ in range(50)}) == 50 else 1)
    assert [os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) for child in children] == [0, 0, 0]
    assert store.stats("mail")["created_total"] == 151


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_process_that_is_forked_during_a_call_can_call(store: Store) -> None:
    """Forks while another thread is reading a response, and so holds any lock that this takes."""
    is_reading, has_forked = threading.Event(), threading.Event()

    class Headers(dict[str, str]):
        def get(self, *_: object) -> str:
            is_reading.set()
            has_forked.wait(TIMEOUT)
            return "0"

    def read() -> None:
        flow = store._get("/queues")
        next(flow)
        with suppress(StopIteration):
            flow.send(retry.Response(200, Headers(), b"{}"))

    parse_response = threading.Thread(target=read)
    parse_response.start()
    is_reading.wait(TIMEOUT)
    child = os.fork()
    if child == 0:
        signal.alarm(int(TIMEOUT))
        os._exit(0 if store.create("mail").id else 1)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0
    has_forked.set()
    parse_response.join()


@pytest.mark.parametrize("is_async", [False, True])
def test_deadline_includes_dns_lookup(monkeypatch: pytest.MonkeyPatch, is_async: bool) -> None:  # noqa: FBT001
    is_over = threading.Event()
    known = socket.getaddrinfo

    def look_up(host: str | bytes, *args: Any, **named: Any) -> Any:
        """Hang like a resolver whose name servers are down."""
        if host not in {"store.example", b"store.example"} or named.get("flags") == socket.AI_NUMERICHOST:
            return known(host, *args, **named)
        is_over.wait(TIMEOUT)
        return known("127.0.0.1", *args, **named)

    monkeypatch.setattr(socket, "getaddrinfo", look_up)

    async def call() -> None:
        try:
            await AsyncStore("store.example", deadline=1).create("mail")
        finally:
            is_over.set()  # The end of an event loop waits for its threads.

    begin = time.monotonic()
    with pytest.raises(UnavailableError, match="UNREACHABLE"):
        asyncio.run(call()) if is_async else Store("store.example", deadline=1).create("mail")
    assert time.monotonic() - begin < TIMEOUT / 2
    is_over.set()


def test_invalid_settings_are_rejected(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TASKSTORE_ENDPOINTS", "a:1, [::1]:2,https://tasks.example.com")
    assert Store().settings.urls == ("http://a:1", "http://[::1]:2", "https://tasks.example.com:7400")
    with pytest.raises(ValueError, match="the endpoint 'a:1/v1' must be host:port"):
        Store("a:1/v1")
    with pytest.raises(FileNotFoundError, match=r"there is no file .*/ca.crt"):
        Store("a:1", ca_file=tmp_path / "ca.crt")
    with pytest.raises(ValueError, match="must be given together"):
        Store("a:1", certificate_file="a.crt")


def test_a_reset_before_the_tls_handshake_leaks_no_socket(monkeypatch: pytest.MonkeyPatch) -> None:
    """A leak fails this test with a `ResourceWarning`."""
    connect = socket.socket.connect

    def connect_and_reset(sock: socket.socket, address: tuple[str, int]) -> None:
        connect(sock, address)
        if address == endpoint:
            with server.accept()[0] as accepted:
                accepted.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            select.select([sock], [], [], TIMEOUT)

    with socket.create_server(("127.0.0.1", 0)) as server:
        endpoint = server.getsockname()
        monkeypatch.setattr(socket.socket, "connect", connect_and_reset)
        with Store(f"https://127.0.0.1:{endpoint[1]}", deadline=1) as store, pytest.raises(UnavailableError):
            store.stats("mail")


class Authority:
    """A certificate authority and what it signs, made as docs/access.md shows."""

    def __init__(self, directory: Path, name: str) -> None:
        self.directory = directory
        self.name = name
        self._make("-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.crt")
        self.file = directory / f"{name}.crt"

    def sign(self, name: str, extensions: list[str]) -> None:
        added = [word for extension in extensions for word in ("-addext", extension)]
        signed_by = ("-CA", f"{self.name}.crt", "-CAkey", f"{self.name}.key")
        self._make(
            "-subj", f"/CN={name}", *signed_by, *added, "-keyout", f"{name}.key", "-out", f"{name}.crt"
        )

    def _make(self, *words: str) -> None:
        curve = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2"]
        command = ["openssl", "req", "-x509", *curve, *words]
        subprocess.run(command, cwd=self.directory, check=True, capture_output=True)


LEAF = ["basicConstraints=critical,CA:false", "subjectAltName=DNS:demo.shop.svc"]


@pytest.fixture
def secure(tmp_path: Path) -> Iterator[Member]:
    """A member that serves HTTPS and asks for certificates, as in a cluster."""
    member = Member(tmp_path / "data")
    member.stop()
    tls = tmp_path / "tls"
    shutil.copytree(tmp_path / "data/tls-1", tls)
    Authority(tls, "store").sign("client", LEAF)
    apps = Authority(tls, "apps")
    apps.sign("app", ["basicConstraints=critical,CA:false", "extendedKeyUsage=clientAuth"])
    identity = [
        f"--cluster-id={(tmp_path / 'data/cluster-id').read_text()}",
        "--incarnation=1",
        f"--member-id={1 << 32 | 1}",
        "--volume-uid=",
        "--name=127.0.0.1",
    ]
    member.command = [
        *(member.command[0], "member", "--data-dir", str(tmp_path / "data/store"), "--tls-dir", str(tls)),
        *identity,
        *("--listen-ip=127.0.0.1", "--admin-port=0", "--peer-port=0", f"--clients-ca-file={apps.file}"),
        *(f"--client-port={member.port}", f"--health-port={member.health_port}"),
    ]
    assert member.start()
    yield member
    member.kill()


def test_tls_with_a_ca_file_and_a_certificate(secure: Member, tmp_path: Path) -> None:
    tls = tmp_path / "tls"
    mounted = tmp_path / "ca.crt"
    shutil.copy(tls / "store.crt", mounted)
    connect = partial(Store, secure.endpoint, ca_file=mounted)
    connect_as_app = partial(connect, certificate_file=tls / "app.crt", key_file=tls / "app.key")
    with connect_as_app(server_name="demo.shop.svc") as store:
        created = store.create("mail", "over TLS")
        # A new CA file applies to the next connection.
        shutil.copy(tls / "apps.crt", mounted)
        assert store.get(created.id).payload == "over TLS"
        store.close()
        with pytest.raises(UnavailableError, match=r"TLS failed: .*certificate verify failed"):
            store.get(created.id)
        shutil.copy(tls / "store.crt", mounted)
        assert store.get(created.id).payload == "over TLS"
    with (
        connect_as_app() as store,
        pytest.raises(UnavailableError, match=r"TLS failed: .*IP address mismatch"),
    ):
        store.get(created.id)
    with connect(server_name="demo.shop.svc") as store:
        with pytest.raises(UnavailableError, match=r"TLS failed: .*certificate required"):
            store.get(created.id)
