"""The little of Protobuf, gRPC and HTTP/2 that the suite needs.

A gRPC library would hide the connections and frames that the proxy has to record and break.
"""

import socket
from collections.abc import Iterator
from typing import Any, NamedTuple

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, SETTINGS, WINDOW_UPDATE = 0, 1, 4, 8
END_STREAM, END_HEADERS = 1, 4
FRAME_HEAD_BYTES = 9
FRAME_BYTES_MAX = 16_384

Field = tuple[int, int | bytes | str]


def encode(*fields: Field) -> bytes:
    """Encode a Protobuf message from field numbers and values."""
    out = b""
    for number, value in fields:
        if isinstance(value, int):
            out += _varint(number << 3) + _varint(value)
        else:
            data = value.encode() if isinstance(value, str) else value
            out += _varint(number << 3 | 2) + _varint(len(data)) + data
    return out


def decode(message: bytes) -> list[tuple[int, Any]]:
    """Return a message's field numbers and values. The store's API has no fixed-width fields."""
    fields: list[tuple[int, Any]] = []
    at = 0
    while at < len(message):
        tag, at = _read_varint(message, at)
        value, at = _read_varint(message, at)
        if tag & 7 == 2:
            fields.append((tag >> 3, message[at : at + value]))
            at += value
        else:
            fields.append((tag >> 3, value))
    return fields


def _varint(value: int) -> bytes:
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + _varint(value >> 7)


def _read_varint(data: bytes, at: int) -> tuple[int, int]:
    if data[at] < 128:
        return data[at], at + 1
    rest, end = _read_varint(data, at + 1)
    return data[at] & 127 | rest << 7, end


class Frame(NamedTuple):
    """An HTTP/2 frame."""

    kind: int
    flags: int
    stream: int
    payload: bytes

    @classmethod
    def parse(cls, head: bytes, payload: bytes) -> Frame:
        """Build a frame from its header and its payload."""
        return cls(head[3], head[4], int.from_bytes(head[5:]), payload)

    def encode(self) -> bytes:
        """Return the frame's bytes."""
        head = len(self.payload).to_bytes(3) + bytes([self.kind, self.flags]) + self.stream.to_bytes(4)
        return head + self.payload


def length_prefixed(message: bytes) -> bytes:
    """Return a gRPC message as it is sent on a stream."""
    return b"\0" + len(message).to_bytes(4) + message


def data_frames(data: bytes) -> bytes:
    """Return the frames that carry data on a connection's first stream."""
    starts = range(0, len(data), FRAME_BYTES_MAX)
    return b"".join(Frame(DATA, 0, 1, data[at : at + FRAME_BYTES_MAX]).encode() for at in starts)


def take_messages(buffer: bytearray) -> Iterator[bytes]:
    """Remove the complete gRPC messages from a buffer."""
    while len(buffer) >= (end := 5 + int.from_bytes(buffer[1:5])):
        message = bytes(buffer[5:end])
        del buffer[:end]
        yield message


def call(connection: socket.socket, path: str, request: bytes) -> bool:
    """Make one unary call on a new connection, and return whether it succeeded."""
    headers = {
        ":method": "POST",
        ":scheme": "https",
        ":authority": "taskstore",
        ":path": path,
        "content-type": "application/grpc",
    }
    # HPACK literals, without indexing or Huffman coding.
    block = "".join(f"\0{len(name):c}{name}{len(value):c}{value}" for name, value in headers.items())
    connection.sendall(
        PREFACE
        + Frame(SETTINGS, 0, 0, b"").encode()
        + Frame(HEADERS, END_HEADERS, 1, block.encode()).encode()
        + data_frames(length_prefixed(request))
        + Frame(DATA, END_STREAM, 1, b"").encode()
    )
    with connection.makefile("rb") as reader:
        while head := reader.read(FRAME_HEAD_BYTES):
            frame = Frame.parse(head, reader.read(int.from_bytes(head[:3])))
            # A failed call has no message.
            if frame.kind == DATA or (frame.kind == HEADERS and frame.flags & END_STREAM):
                return frame.kind == DATA
    return False
