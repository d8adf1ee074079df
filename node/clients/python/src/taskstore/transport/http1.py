"""Encodes HTTP/1.1 requests and parses responses, without any I/O."""

from collections.abc import Generator, Mapping
from contextlib import suppress
from functools import lru_cache
from types import MappingProxyType
from typing import NamedTuple

from .retry import Attempt, Response

HEAD_BYTES_MAX = 64 << 10
"""Limit for the response head, and for each chunk size line."""
INFORMATIONAL = range(100, 200)
"""Interim responses, which precede the final one."""
WITHOUT_BODY = frozenset({204, 304})

type Parser[T] = Generator[None, bytes, T]
"""Receives bytes as they arrive. Empty bytes mean EOF."""


class ParsedResponse(NamedTuple):
    """A complete response."""

    response: Response
    must_close: bool
    """True if the connection cannot be reused."""


class Head(NamedTuple):
    """The status line and headers of a response."""

    status: int
    headers: Mapping[str, str]
    must_close: bool
    is_chunked: bool
    length: int | None
    """None if the body is chunked or ends with the connection."""


def encode_request(attempt: Attempt) -> bytes:
    """Return the request line, headers and body."""
    head = f"{attempt.method} {attempt.path} HTTP/1.1\r\nhost: {attempt.member.partition('://')[2]}\r\n"
    for name, value in attempt.headers.items():
        head += f"{name}: {value}\r\n"
    if attempt.content is None:
        return f"{head}\r\n".encode("ascii")
    return f"{head}content-length: {len(attempt.content)}\r\n\r\n".encode("ascii") + attempt.content


def parse_response() -> Parser[ParsedResponse]:
    """Parse one response."""
    rest = yield from _read_more()
    status = INFORMATIONAL.start
    while status in INFORMATIONAL:
        head, rest = yield from _read_until(b"\r\n\r\n", rest)
        status, headers, must_close, is_chunked, length = _parse_head(head)
    if length == len(rest):
        content, rest = rest, b""
    elif length is not None:
        content, rest = yield from _read_exactly(length, rest)
    elif is_chunked:
        content, rest = yield from _read_chunked(rest)
    else:
        content, rest, must_close = (yield from _read_to_eof(rest)), b"", True
    return ParsedResponse(Response(status, headers, content), must_close or bool(rest))


@lru_cache(maxsize=16)
def _parse_head(head: bytes) -> Head:
    """Parse a head. Responses to similar requests within one second have the same head."""
    first, *lines = head.decode("latin-1").split("\r\n")
    version, _, status_text = first.partition(" ")
    if not version.startswith("HTTP/1.") or not status_text[:3].isdecimal():
        raise ConnectionError(f"the response is not HTTP/1.1: {first[:80]!r}")
    status = int(status_text[:3])
    headers = {}
    for line in lines:
        name, _, value = line.partition(":")
        headers[name.lower()] = value.strip()
    must_close = version != "HTTP/1.1" or "close" in headers.get("connection", "").lower()
    is_chunked = "chunked" in headers.get("transfer-encoding", "").lower()
    length = None
    if status in INFORMATIONAL or status in WITHOUT_BODY:
        length = 0
    elif not is_chunked and "content-length" in headers:
        length = _parse_size(headers["content-length"], 10)
    return Head(status, MappingProxyType(headers), must_close, is_chunked, length)


def _read_until(delimiter: bytes, rest: bytes) -> Parser[tuple[bytes, bytes]]:
    """Return the bytes before and after the delimiter."""
    while (end := rest.find(delimiter)) < 0:
        if len(rest) > HEAD_BYTES_MAX:
            raise ConnectionError(f"the response headers exceed {HEAD_BYTES_MAX} bytes")
        rest += yield from _read_more()
    return rest[:end], rest[end + len(delimiter) :]


def _read_exactly(size: int, rest: bytes) -> Parser[tuple[bytes, bytes]]:
    """Return `size` bytes and the remainder."""
    parts, missing = [rest], size - len(rest)
    while missing > 0:
        parts.append((yield from _read_more()))
        missing -= len(parts[-1])
    found = b"".join(parts)
    return found[:size], found[size:]


def _read_chunked(rest: bytes) -> Parser[tuple[bytes, bytes]]:
    """Return a chunked body and the remainder."""
    chunks = []
    size = -1
    while size:
        line, rest = yield from _read_until(b"\r\n", rest)
        size = _parse_size(line.partition(b";")[0].decode("latin-1").strip(), 16)
        if size:
            chunk, rest = yield from _read_exactly(size + 2, rest)
            chunks.append(chunk[:-2])
    while line:  # Skip the trailers.
        line, rest = yield from _read_until(b"\r\n", rest)
    return b"".join(chunks), rest


def _read_to_eof(rest: bytes) -> Parser[bytes]:
    parts = [rest]
    while data := (yield):
        parts.append(data)
    return b"".join(parts)


def _read_more() -> Parser[bytes]:
    data = yield
    if not data:
        raise ConnectionError("the connection closed before the end of the response")
    return data


def _parse_size(text: str, base: int) -> int:
    if text.isalnum() and text.isascii():
        with suppress(ValueError):
            return int(text, base)
    raise ConnectionError(f"the response has an invalid body length {text[:80]!r}")
