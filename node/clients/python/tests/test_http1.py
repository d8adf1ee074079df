"""Parsing of responses from a store or a proxy, split into reads of any size."""

import pytest

from taskstore.transport.http1 import ParsedResponse, parse_response
from taskstore.transport.retry import Response

OK = b"HTTP/1.1 200 OK\r\nRetry-After: 3\r\n"
RESPONSES = {
    "with a length": (OK + b"Content-Length: 7\r\n\r\n[1, 22]", b"[1, 22]", False),
    "empty": (OK + b"content-length: 0\r\n\r\n", b"", False),
    "in chunks": (
        OK + b"Transfer-Encoding: chunked\r\n\r\n3;a=b\r\n[1,\r\n00A\r\n 22, 3333]\r\n0\r\nMore: 1\r\n\r\n",
        b"[1, 22, 3333]",
        False,
    ),
    "until the end": (OK + b"\r\n[1, 22]", b"[1, 22]", True),
    "and no further one": (OK + b"connection: Close\r\ncontent-length: 2\r\n\r\n{}", b"{}", True),
    "after another one": (
        b"HTTP/1.1 103 Early Hints\r\nLink: a\r\n\r\n" + OK + b"content-length: 1\r\n\r\n1",
        b"1",
        False,
    ),
}


def read(data: bytes, size: int) -> ParsedResponse:
    """Feed a response in reads of this size, followed by EOF."""
    parser = parse_response()
    next(parser)
    try:
        for start in range(0, len(data), size):
            parser.send(data[start : start + size])
        parser.send(b"")
    except StopIteration as end:
        received: ParsedResponse = end.value
        return received
    pytest.fail("the parser wants more data after EOF")


@pytest.mark.parametrize("size", [1, 2, 7, 1_000])
@pytest.mark.parametrize("kind", RESPONSES)
def test_response_is_parsed(kind: str, size: int) -> None:
    data, content, must_close = RESPONSES[kind]
    response, closes = read(data, size)
    assert (response.status, response.headers["retry-after"], response.content) == (200, "3", content)
    assert closes == must_close


@pytest.mark.parametrize(
    ("data", "error"),
    [
        (b"", "closed before the end"),
        (OK, "closed before the end"),
        (OK + b"content-length: 9\r\n\r\n{}", "closed before the end"),
        (OK + b"content-length: -9\r\n\r\n{}", "invalid body length '-9'"),
        (OK + b"transfer-encoding: chunked\r\n\r\nxyz\r\n", "invalid body length 'xyz'"),
        (b"SSH-2.0-OpenSSH_9.2\r\n\r\n", "not HTTP/1.1: 'SSH-2.0"),
        (b"HTTP/1.1 200 OK\r\n" + b"a: b\r\n" * 20_000, "headers exceed 65536 bytes"),
    ],
)
def test_malformed_response_is_an_error(data: bytes, error: str) -> None:
    with pytest.raises(ConnectionError, match=error):
        read(data, 1_000)


def test_trailing_bytes_close_the_connection() -> None:
    assert read(OK + b"content-length: 2\r\n\r\n{}{}", 1_000) == ParsedResponse(
        Response(200, {"retry-after": "3", "content-length": "2"}, b"{}"), must_close=True
    )
