"""HTTP/2 flow control for the replies that the proxy intercepts."""

import asyncio
import struct
from dataclasses import dataclass, field

from . import grpc

INITIAL_WINDOW_SIZE = 4
"""The identifier of this setting."""
DEFAULT_WINDOW_BYTES = 65_535


def window_updates(size: int) -> bytes:
    """Return the frames that let the other side send this many more bytes on the first stream."""
    return b"".join(grpc.Frame(grpc.WINDOW_UPDATE, 0, stream, size.to_bytes(4)).encode() for stream in (0, 1))


@dataclass
class Sender:
    """Sends gRPC messages on a connection's first stream, as fast as the receiver's windows allow."""

    writer: asyncio.StreamWriter
    _initial_window: int = DEFAULT_WINDOW_BYTES
    _stream_window: int = DEFAULT_WINDOW_BYTES
    _connection_window: int = DEFAULT_WINDOW_BYTES
    _pending: bytearray = field(default_factory=bytearray)

    def send(self, message: bytes) -> None:
        """Queue a message."""
        self._pending += grpc.length_prefixed(message)
        self._flush()

    def observe(self, frame: grpc.Frame) -> None:
        """Adjust the windows to a frame from the receiver."""
        if frame.kind == grpc.SETTINGS:
            settings = dict(struct.iter_unpack(">HI", frame.payload))
            initial = settings.get(INITIAL_WINDOW_SIZE, self._initial_window)
            self._stream_window += initial - self._initial_window
            self._initial_window = initial
        elif frame.kind == grpc.WINDOW_UPDATE and frame.stream == 0:
            self._connection_window += int.from_bytes(frame.payload)
        elif frame.kind == grpc.WINDOW_UPDATE and frame.stream == 1:
            self._stream_window += int.from_bytes(frame.payload)
        self._flush()

    def _flush(self) -> None:
        while (size := min(len(self._pending), self._stream_window, self._connection_window)) > 0:
            self.writer.write(grpc.data_frames(bytes(self._pending[:size])))
            del self._pending[:size]
            self._stream_window -= size
            self._connection_window -= size
