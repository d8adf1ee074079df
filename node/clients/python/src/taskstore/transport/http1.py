"""HTTP/1.1 for clients of a store: writes requests and reads answers. Connections are opened elsewhere."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple, TypeAlias, TypeVar

from .retry import Answer, Send

if TYPE_CHECKING:
    from collections.abc import Generator

T = TypeVar("T")

HEAD_BYTES_MAX = 64 << 10
"""Longest status line with headers, and longest line between the chunks of a body."""
INFORMATIONAL = range(100, 200)
"""Answers with such a status come before the real one."""
WITHOUT_BODY = frozenset({204, 304})

Reading: TypeAlias = "Generator[None, bytes, T]"
"""Takes what arrives, piece by piece. An empty piece is the end of the connection."""


class Received(NamedTuple):
    """An answer that is complete."""

    answer: Answer
    is_last: bool
    """Whether the connection is of no further use."""


def written(send: Send) -> bytes:
    """Return a request with its headers and body in one piece."""
    lines = [f"{send.method} {send.path} HTTP/1.1", f"host: {send.member.partition('://')[2]}"]
    lines += [f"{name}: {value}" for name, value in send.headers.items()]
    if send.content is not None:
        lines.append(f"content-length: {len(send.content)}")
    return "\r\n".join([*lines, "", ""]).encode("ascii") + (send.content or b"")


def reading() -> Reading[Received]:
    """Read one answer."""
    rest = yield from _more()
    status = INFORMATIONAL.start
    while status in INFORMATIONAL:
        head, rest = yield from _until(b"\r\n\r\n", rest)
        first, *lines = head.decode("latin-1").split("\r\n")
        version, _, words = first.partition(" ")
        if not version.startswith("HTTP/1.") or not words[:3].isdecimal():
            raise ConnectionError(f"the answer is not one of HTTP/1.1: {first[:80]!r}")
        status = int(words[:3])
    headers = {}
    for line in lines:
        name, _, value = line.partition(":")
        headers[name.lower()] = value.strip()
    is_last = version != "HTTP/1.1" or "close" in headers.get("connection", "").lower()
    length = headers.get("content-length")
    if status in WITHOUT_BODY:
        content = b""
    elif "chunked" in headers.get("transfer-encoding", "").lower():
        content, rest = yield from _chunks(rest)
    elif length is None:
        content, rest, is_last = (yield from _all(rest)), b"", True
    else:
        content, rest = yield from _exactly(_size(length, 10), rest)
    return Received(Answer(status, headers, content), is_last or bool(rest))


def _until(mark: bytes, rest: bytes) -> Reading[tuple[bytes, bytes]]:
    """Return what comes before a mark, and after it."""
    while (end := rest.find(mark)) < 0:
        if len(rest) > HEAD_BYTES_MAX:
            raise ConnectionError(f"the answer has headers of more than {HEAD_BYTES_MAX} bytes")
        rest += yield from _more()
    return rest[:end], rest[end + len(mark) :]


def _exactly(size: int, rest: bytes) -> Reading[tuple[bytes, bytes]]:
    """Return `size` bytes, and what comes after them."""
    pieces, missing = [rest], size - len(rest)
    while missing > 0:
        pieces.append((yield from _more()))
        missing -= len(pieces[-1])
    found = b"".join(pieces)
    return found[:size], found[size:]


def _chunks(rest: bytes) -> Reading[tuple[bytes, bytes]]:
    """Return a body that comes in chunks, each after its size, and what comes after the body."""
    chunks = []
    size = -1
    while size:
        line, rest = yield from _until(b"\r\n", rest)
        size = _size(line.partition(b";")[0].decode("latin-1").strip(), 16)
        if size:
            chunk, rest = yield from _exactly(size + 2, rest)
            chunks.append(chunk[:-2])
    while line:  # Headers may follow, up to an empty line.
        line, rest = yield from _until(b"\r\n", rest)
    return b"".join(chunks), rest


def _all(rest: bytes) -> Reading[bytes]:
    """Return a body that goes on until the connection ends."""
    pieces = [rest]
    while piece := (yield):
        pieces.append(piece)
    return b"".join(pieces)


def _more() -> Reading[bytes]:
    piece = yield
    if not piece:
        raise ConnectionError("the connection was closed before the end of the answer")
    return piece


def _size(text: str, base: int) -> int:
    if text.isalnum() and text.isascii():
        with suppress(ValueError):
            return int(text, base)
    raise ConnectionError(f"the answer has a body of {text[:80]!r} bytes")
