"""Relays one client connection to a member, request by request: HTTP/1.1, or gRPC's `Calls` stream."""

import asyncio
import json
import re
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Any
from urllib.parse import parse_qsl

from . import flow_control, grpc, operations
from .cluster import Cluster
from .faults import STATUSES, Forward, Rejected, Request, Response, Served

API_VERSION = "2"
"""What every HTTP request of a client must name in its query."""
WAIT_FIELDS = {"changes": 4, "claim": 5, "get": 5, "write": 5}
"""The field number of `wait_ms` in each request that has it."""


@dataclass
class Relay(ABC):
    """A client's connection, and the one to the member."""

    number: int
    cluster: Cluster
    handle: Callable[[Request, Forward], Awaitable[Response]]
    tasks: asyncio.TaskGroup
    from_client: asyncio.StreamReader
    to_client: asyncio.StreamWriter
    from_member: asyncio.StreamReader
    to_member: asyncio.StreamWriter

    @abstractmethod
    async def run(self, first: bytes) -> None:
        """Relay until either side closes, and then raise. `first` is the first request's head."""


class HttpRelay(Relay):
    """Relays HTTP/1.1."""

    _response_head = b""

    async def run(self, first: bytes) -> None:
        """Keep reading during a request, so that a client that hangs up also ends its long poll."""
        head = first
        while True:
            body = await _read_body(self.from_client, head)
            self.tasks.create_task(self._exchange(head, body))
            head = await self.from_client.readuntil(b"\r\n\r\n")

    async def _exchange(self, head: bytes, body: bytes) -> None:
        request = self._parse(head, body)
        response = await self.handle(request, partial(self._forward, head, body))
        if isinstance(response, Served):
            self.to_client.write(_message(self._response_head, response.body))
            return
        status, code = STATUSES[response.reason]
        if response.is_html:
            page_head = b"HTTP/1.1 %d Rejected\r\ncontent-type: text/html" % status
            self.to_client.write(_message(page_head, b"<h1>Rejected</h1>"))
            return
        if response.is_per_item and "settles" in request.content:
            error = {"code": code, "reason": response.reason, "message": "rejected by the proxy"}
            results = [{"error": error}] * len(request.actions)
            self.to_client.write(_message(b"HTTP/1.1 200 OK", json.dumps({"results": results}).encode()))
            return
        lines = [
            f"HTTP/1.1 {status} Rejected",
            "content-type: application/problem+json",
            f"taskstore-incarnation: {self.cluster.incarnation}",
            *(["retry-after: 1"] if response.reason == "QUOTA" else []),
            *(["connection: close"] if response.closes else []),
        ]
        problem = {"status": status, "reason": response.reason, "detail": "rejected by the proxy"}
        if response.parameter:
            bound = "is not a parameter of this path"
            problem |= {
                "detail": f"{response.parameter} {bound}",
                "field": response.parameter,
                "bound": bound,
            }
        self.to_client.write(_message("\r\n".join(lines).encode(), json.dumps(problem).encode()))
        if response.closes:
            self.to_client.close()

    async def _forward(self, head: bytes, body: bytes) -> Served:
        self.to_member.write(_message(head, body))
        self._response_head = await self.from_member.readuntil(b"\r\n\r\n")
        is_json = _header(self._response_head, "content-type") != "application/protobuf"
        return Served(await _read_body(self.from_member, self._response_head), is_json)

    def _parse(self, head: bytes, body: bytes) -> Request:
        method, target, _ = head.decode().split(" ", 2)
        operation = operations.of_route(self.cluster.openapi, method, target)
        query = dict(parse_qsl(target.partition("?")[2]))
        version = query.pop("api_version", None)
        assert version == API_VERSION, f"{method} {target} lacks api_version={API_VERSION}"
        content: Any = json.loads(body) if body else query
        wait_ms = int(content.pop("wait_ms", 0))
        actions = [action for settle in content.get("settles", []) for action in settle]
        incarnation = int(_header(head, "taskstore-incarnation") or 0)
        token = _header(head, "authorization").removeprefix("Bearer ")
        return Request(operation, actions or [operation], content, incarnation, token, self.number, wait_ms)


def _header(head: bytes, name: str) -> str:
    found = re.search(rf"(?i)\r\n{name}: *([^\r]*)", head.decode())
    return found[1] if found else ""


async def _read_body(reader: asyncio.StreamReader, head: bytes) -> bytes:
    if not _header(head, "transfer-encoding"):
        return await reader.readexactly(int(_header(head, "content-length") or 0))
    body = b""
    while size := int(await reader.readuntil(b"\r\n"), 16):
        body += (await reader.readexactly(size + 2))[:size]
    await reader.readexactly(2)
    return body


def _message(head: bytes, body: bytes) -> bytes:
    head = re.sub(rb"(?i)\r\n(content-length|transfer-encoding):[^\r]*", b"", head.rstrip())
    return b"%s\r\ncontent-length: %d\r\n\r\n%s" % (head, len(body), body)


@dataclass
class GrpcRelay(Relay):
    """Relays HTTP/2. It intercepts the messages of a `Calls` stream, and passes on all other frames."""

    _is_call_stream: bool | None = None
    """None until the first message. Large requests go over a connection of their own, as unary calls."""
    _token: str = ""
    _calls: dict[int, asyncio.Task[None]] = field(default_factory=dict)
    _replies: dict[int, asyncio.Future[bytes]] = field(default_factory=dict)
    _is_established: asyncio.Event = field(default_factory=asyncio.Event)
    _reply_sender: flow_control.Sender = field(init=False)

    async def run(self, first: bytes) -> None:
        """Relay both directions."""
        self._reply_sender = flow_control.Sender(self.to_client)
        self.to_member.write(first + await self.from_client.readexactly(len(grpc.PREFACE) - len(first)))
        self.tasks.create_task(self._copy(self.from_member, self.to_client, self._on_reply))
        await self._copy(self.from_client, self.to_member, self._on_call)

    async def _copy(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, on_message: Callable[[bytes], None]
    ) -> None:
        buffer, is_from_client = bytearray(), reader is self.from_client
        while True:
            head = await reader.readexactly(grpc.FRAME_HEAD_BYTES)
            frame = grpc.Frame.parse(head, await reader.readexactly(int.from_bytes(head[:3])))
            if frame.kind == grpc.DATA and self._is_call_stream is None:
                self._is_call_stream = b"/taskstore.v1." in frame.payload[:32]
            if is_from_client:
                self._reply_sender.observe(frame)
            if frame.kind == grpc.DATA and frame.payload and self._is_call_stream:
                if not is_from_client:
                    # The proxy waits for whole replies, and one can be larger than the client's window.
                    self.to_member.write(flow_control.window_updates(len(frame.payload)))
                buffer += frame.payload
                for message in grpc.take_messages(buffer):
                    on_message(message)
            elif not (frame.kind == grpc.WINDOW_UPDATE and is_from_client and self._is_call_stream):
                writer.write(frame.encode())
            if frame.kind == grpc.HEADERS and not is_from_client:
                self._is_established.set()

    def _on_call(self, message: bytes) -> None:
        call = dict(grpc.decode(message))
        number, method = call[1], call.get(2, b"").decode()
        if not method:
            self._calls[number].cancel()
            self._send_to_member(message)
            return
        self._token = call.get(6, b"").decode() or self._token
        operation = operations.of_method(method)
        fields, wait_field = grpc.decode(call.get(5, b"")), WAIT_FIELDS.get(operation, 0)
        content = [one for one in fields if one[0] != wait_field]
        wait_ms = dict(fields).get(wait_field, 0)
        actions = [operation]
        if operation == "settle_batch":
            actions = [operations.SETTLE_ACTIONS[grpc.decode(settle)[0][0]] for _, settle in content]
        request = Request(operation, actions, content, call.get(4, 0), self._token, self.number, wait_ms)
        self._calls[number] = self.tasks.create_task(self._exchange(number, request, message))

    def _send_to_member(self, message: bytes) -> None:
        self.to_member.write(grpc.data_frames(grpc.length_prefixed(message)))

    def _on_reply(self, message: bytes) -> None:
        reply = self._replies[dict(grpc.decode(message))[1]]
        if not reply.done():
            reply.set_result(message)

    async def _exchange(self, number: int, request: Request, message: bytes) -> None:
        reply = self._replies[number] = asyncio.Future()

        async def forward() -> Served:
            self._send_to_member(message)
            return Served(dict(grpc.decode(await reply)).get(2, b""), is_json=False)

        response = await self.handle(request, forward)
        if isinstance(response, Rejected):
            await self._is_established.wait()
            fields: dict[int, int | bytes] = {1: number, 3: _status(response.reason)}
        else:
            fields = {**dict(grpc.decode(await reply)), 2: response.body}
        self._reply_sender.send(grpc.encode(*fields.items()))


def _status(reason: str) -> bytes:
    """Encode a `google.rpc.Status`."""
    details = {"ErrorInfo": grpc.encode((1, reason), (2, "taskstore.dev"))}
    if reason == "QUOTA":
        details["RetryInfo"] = grpc.encode((1, grpc.encode((1, 1))))
    packed = [
        grpc.encode((1, f"type.googleapis.com/google.rpc.{name}"), (2, one)) for name, one in details.items()
    ]
    return grpc.encode(
        (1, STATUSES[reason].grpc), (2, "rejected by the proxy"), *((3, one) for one in packed)
    )
