"""A proxy on loopback that records a client's requests and injects faults."""

import asyncio
import math
import socket
import ssl
import threading
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import cache

from .certs import SERVER_NAME, Authority
from .cluster import CLIENT_PORT, Cluster
from .faults import Fault, Forward, Rejected, Request, Response, no_fault
from .relay import GrpcRelay, HttpRelay
from .wait import until

ALWAYS = math.inf


@dataclass
class Rule:
    """A fault, and the requests that get it."""

    action: str
    fault: Fault
    left: float
    is_sticky: bool
    when: Callable[[Request], bool]
    connections: set[int] = field(default_factory=set)

    def take(self, request: Request) -> bool:
        """Return whether the rule applies to this request, and count it."""
        if self.is_sticky and request.connection in self.connections:
            return True
        if self.left <= 0 or self.action not in request.actions or not self.when(request):
            return False
        self.left -= 1
        self.connections.add(request.connection)
        return True


class Proxy:
    """Forwards to one member, by default the first. It runs in a thread of its own."""

    def __init__(self, cluster: Cluster) -> None:
        self.requests: list[Request] = []
        self.accepted = 0
        """Number of connections so far."""
        self.open: dict[int, asyncio.Task[None]] = {}
        self.open_max = 0
        self.is_down = False
        self.member = cluster.members[0]
        self._cluster = cluster
        self._member_tls = cache(cluster.tls)
        self._rules: list[Rule] = []
        self._tls: ssl.SSLContext | None = None
        self._errors: list[BaseException] = []
        self._listener = socket.create_server(("127.0.0.1", 0), backlog=1_024)
        self._listener.setblocking(False)  # noqa: FBT003
        self.port: int = self._listener.getsockname()[1]
        self.endpoint = f"127.0.0.1:{self.port}"
        self._stop: Future[None] = Future()
        runner = asyncio.Runner(loop_factory=asyncio.new_event_loop)
        self._loop = runner.get_loop()
        self._thread = threading.Thread(target=self._run, args=(runner,), daemon=True)
        self._thread.start()

    def inject(
        self,
        action: str,
        fault: Fault,
        times: float = 1,
        *,
        is_sticky: bool = False,
        when: Callable[[Request], bool] = lambda _: True,
    ) -> None:
        """Apply a fault to the next requests with this action that match `when`. Earlier faults go first.

        A sticky fault stays with the connections that it hit, like a broken member behind a Service.
        """
        self._rules.append(Rule(action, fault, times, is_sticky, when))

    def seen(self, action: str, state: str | None = None) -> list[Request]:
        """Return the requests with this action, and this state if it is given."""
        return [one for one in self.requests if action in one.actions and state in {None, one.state}]

    def until_seen(self, action: str, state: str | None = None, count: int = 1) -> None:
        """Wait for this many matching requests."""
        until(lambda: len(self.seen(action, state)) >= count, f"{count} {action} requests")

    def use_tls(self, server: Authority, clients: Authority | None = None) -> None:
        """Serve a certificate from one CA, and require one from the other. This resets all connections."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*server.issue(SERVER_NAME))
        context.set_alpn_protocols(["http/1.1", "h2"])
        if clients:
            context.verify_mode = ssl.CERT_REQUIRED
            context.load_verify_locations(clients.file)
        self._tls = context
        self.disconnect()

    def go_down(self) -> None:
        """Reset all connections, and new ones while `is_down`."""
        self.is_down = True
        self.disconnect()

    def disconnect(self) -> None:
        """Reset all connections."""
        connections = list(self.open.values())
        for connection in connections:
            self._loop.call_soon_threadsafe(connection.cancel)
        until(lambda: all(connection.done() for connection in connections), "connections to close")

    def close(self) -> None:
        """Stop the proxy, and fail if it could not parse a request."""
        self._stop.set_result(None)
        self._thread.join()
        self._listener.close()
        if self._errors:
            raise self._errors[0]

    def _run(self, runner: asyncio.Runner) -> None:
        async def serve() -> None:
            accepting = asyncio.create_task(self._accept())
            await asyncio.wrap_future(self._stop)
            accepting.cancel()

        with runner:
            runner.run(serve())

    async def _accept(self) -> None:
        while True:
            client, _ = await self._loop.sock_accept(self._listener)
            self.accepted += 1
            if self.is_down:
                client.close()
                continue
            self.open[self.accepted] = asyncio.create_task(self._serve(self.accepted, client))
            self.open_max = max(self.open_max, len(self.open))

    async def _serve(self, number: int, client: socket.socket) -> None:
        try:
            with ExitStack() as cleanup:
                await self._relay(number, client, cleanup)
        except* OSError, EOFError:
            pass  # A side has closed the connection, or a fault has reset it.
        except* Exception as error:
            self._errors.append(error)
        finally:
            del self.open[number]

    async def _relay(self, number: int, client: socket.socket, cleanup: ExitStack) -> None:
        reader = asyncio.StreamReader()
        protocol = asyncio.StreamReaderProtocol(reader)
        transport, _ = await self._loop.connect_accepted_socket(lambda: protocol, client, ssl=self._tls)
        cleanup.callback(transport.abort)
        writer = asyncio.StreamWriter(transport, protocol, reader, self._loop)
        first = await reader.readuntil(b"\r\n\r\n")
        is_grpc = first.startswith(b"PRI ")
        tls = self._member_tls("h2" if is_grpc else "http/1.1")
        host = self.member.host
        member = await asyncio.open_connection(host, CLIENT_PORT, ssl=tls, server_hostname=SERVER_NAME)
        cleanup.callback(member[1].transport.abort)
        async with asyncio.TaskGroup() as tasks:
            kind = GrpcRelay if is_grpc else HttpRelay
            await kind(number, self._cluster, self._handle, tasks, reader, writer, *member).run(first)

    async def _handle(self, request: Request, forward: Forward) -> Response:
        fault = next((rule.fault for rule in self._rules if rule.take(request)), no_fault)
        self.requests.append(request)
        try:
            response = await fault(forward)
        except BaseException:
            request.state = "abandoned"
            raise
        request.state = response.reason if isinstance(response, Rejected) else "served"
        return response
