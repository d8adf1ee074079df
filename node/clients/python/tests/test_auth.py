"""Token authentication and authorization."""

import json
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path

import pytest
from conftest import Member
from rbac import RbacMember

from taskstore import NotAllowedError, Store
from taskstore.transport.auth import auth_header
from taskstore.transport.retry import Attempt, NoResponse, Response


@pytest.fixture
def rbac_member(tmp_path: Path) -> Iterator[Member]:
    """A store in which `web` creates tasks, and `mailer` works."""
    rules = [
        {"to": [{"token": "web"}], "may": ["Create", "Read"], "queues": ["mail"]},
        {"to": [{"token": "mailer"}], "may": ["Work"], "queues": ["mail"]},
    ]
    member = RbacMember(tmp_path, json.dumps(rules))
    yield member
    member.kill()


def test_token_grants_only_its_permissions(rbac_member: Member, tmp_path: Path) -> None:
    with Store(rbac_member.endpoint) as stranger, pytest.raises(NotAllowedError, match="TOKEN_MISSING"):
        stranger.create("mail", 1)
    file = tmp_path / "token"
    file.write_text("old")
    with Store(rbac_member.endpoint, token_file=file) as store:
        with pytest.raises(NotAllowedError, match="TOKEN_INVALID"):
            store.create("mail", 1)
        file.write_text("web" * 16 + "\n")
        store.create("mail", 1)
        with pytest.raises(NotAllowedError, match="token web lacks the Work permission on queue mail"):
            store.claim("mail")
        file.write_text("mailer" * 16)
        (task,) = store.claim("mail")
        store.complete(task)


def test_token_file_must_be_utf_8(rbac_member: Member, tmp_path: Path) -> None:
    file = tmp_path / "token"
    with Store(rbac_member.endpoint, token_file=file) as store:
        file.write_text("web" * 16 + "\r\n", encoding="utf-8-sig")
        store.create("mail", 1)
        file.write_text("web" * 16, encoding="utf-16")
        with pytest.raises(NotAllowedError, match="must be one line of printable ASCII"):
            store.create("mail", 1)


@pytest.mark.parametrize("is_renewed", [True, False])
def test_expired_token_is_reloaded_once(rbac_member: Member, tmp_path: Path, *, is_renewed: bool) -> None:
    file = tmp_path / "token"
    file.write_text("expired")
    sent: list[str] = []

    class Expiring(Store):
        """Tokens of `taskstore dev` never expire, so this simulates the rejection."""

        def _send(self, attempt: Attempt) -> Response | NoResponse:
            sent.append(attempt.headers["authorization"].removeprefix("Bearer "))
            if sent[-1] != "expired":
                return super()._send(attempt)
            if is_renewed:
                file.write_text("web" * 16)
            return Response(401, {}, b'{"reason": "TOKEN_EXPIRED", "detail": "the token has expired"}')

    with Expiring(rbac_member.endpoint, token_file=file) as store:
        with nullcontext() if is_renewed else pytest.raises(NotAllowedError, match="TOKEN_EXPIRED"):
            store.create("mail")
    assert sent == ["expired", "web" * 16 if is_renewed else "expired"]


def test_token_is_sent_only_over_tls_or_loopback(tmp_path: Path) -> None:
    file = tmp_path / "token"
    file.write_text(" secret\n")
    for url in (
        "https://demo.shop.svc:7400",
        "http://127.0.0.1:7400",
        "http://localhost:7400",
        "http://[::1]:1",
    ):
        assert auth_header(str(file), url) == {"authorization": "Bearer secret"}
    assert auth_header(str(file), "http://demo.shop.svc:7400") == {}
    assert auth_header(str(tmp_path / "none"), "http://localhost:7400") == {}


def test_malformed_token_file_is_rejected(tmp_path: Path) -> None:
    file = tmp_path / "token"
    file.write_text("one\r\ntwo: three")
    with pytest.raises(NotAllowedError, match=f"the token in {file} must be one line"):
        Store("localhost:1", token_file=file).create("mail")
