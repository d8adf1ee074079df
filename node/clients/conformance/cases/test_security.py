"""Tokens and TLS."""

import shutil
from pathlib import Path

import pytest

from harness.case import Case
from harness.certs import SERVER_NAME, Authority
from harness.driver import as_json
from harness.faults import Gate, reject
from harness.proxy import ALWAYS, Proxy
from harness.store import Store
from harness.wait import until

ONE = as_json(1)
NOT_LOOPBACK = "0.0.0.0"  # noqa: S104
"""Clients take this for a remote host, but Linux connects it to 127.0.0.1."""


@pytest.fixture
def token(tmp_path: Path) -> Path:
    file = tmp_path / "token"
    file.write_text("first-secret\n")
    return file


def test_token_is_reloaded_on_change(case: Case, client: str, proxy: Proxy, token: Path) -> None:
    driver = case.start(client, token_file=token)

    def sent_token() -> str:
        driver.call("stats")
        return proxy.requests[-1].token

    assert sent_token() == "first-secret"
    token.write_text("the-second-secret")
    until(lambda: sent_token() == "the-second-secret", "the new token")


def test_token_file_may_start_with_a_byte_order_mark(
    case: Case, client: str, proxy: Proxy, token: Path
) -> None:
    token.write_text("first-secret\r\n", encoding="utf-8-sig")
    case.start(client, token_file=token).call("stats")
    assert proxy.requests[-1].token == "first-secret"


def test_expired_token_is_reloaded_and_retried_once(
    case: Case, client: str, proxy: Proxy, token: Path
) -> None:
    gate = Gate()
    proxy.inject("create", gate.before(reject("TOKEN_EXPIRED")), ALWAYS)
    driver = case.start(client, token_file=token)
    create = driver.send("create", payload=ONE)
    until(lambda: gate.is_reached, "the first attempt")
    token.write_text("the-second-secret")
    gate.open()
    error = driver.response(create)["error"]
    assert error["reason"] == "TOKEN_EXPIRED"
    assert [request.token for request in proxy.requests] == ["first-secret", "the-second-secret"]
    assert "-secret" not in error["message"] + driver.stderr


def test_denied_call_is_not_retried(case: Case, client: str, proxy: Proxy, token: Path) -> None:
    proxy.inject("create", reject("NOT_ALLOWED"))
    error = case.start(client, token_file=token).error("create", payload=ONE)
    assert error["reason"] == "NOT_ALLOWED"
    assert "-secret" not in error["message"]


def test_token_needs_tls_except_on_loopback(
    case: Case, client: str, proxy: Proxy, token: Path, tmp_path: Path
) -> None:
    remote = f"{NOT_LOOPBACK}:{proxy.port}"
    case.start(client, remote, token_file=token).call("stats")
    assert {request.token for request in proxy.requests} == {""}
    authority = Authority(tmp_path / "ca")
    proxy.use_tls(authority)
    case.start(client, remote, token_file=token, ca_file=authority.file, server_name=SERVER_NAME).call(
        "stats"
    )
    assert proxy.requests[-1].token == "first-secret"


def test_proxy_variables_are_ignored(case: Case, client: str, store: Store) -> None:
    corporate = case.add_proxy(store.cluster)
    names = ["http_proxy", "https_proxy", "all_proxy"]
    variables = dict.fromkeys(names + [name.upper() for name in names], f"http://{corporate.endpoint}")
    variables |= {"no_proxy": "", "NO_PROXY": ""}
    case.start(client, f"{NOT_LOOPBACK}:{case.proxy.port}", environment=variables).call("stats")
    assert corporate.accepted == 0


def test_tls_failure_fails_over(case: Case, client: str, store: Store, tmp_path: Path) -> None:
    trusted, untrusted = Authority(tmp_path / "trusted"), case.add_proxy(store.cluster)
    untrusted.use_tls(Authority(tmp_path / "untrusted"))
    case.proxy.use_tls(trusted)
    endpoints = untrusted.endpoint, case.proxy.endpoint
    case.start(client, *endpoints, ca_file=trusted.file, server_name=SERVER_NAME).call("create", payload=ONE)
    assert untrusted.accepted
    assert not untrusted.requests


def test_wrong_server_name_is_rejected(case: Case, client: str, proxy: Proxy, tmp_path: Path) -> None:
    authority = Authority(tmp_path / "ca")
    proxy.use_tls(authority)
    driver = case.start(client, deadline_ms=1_000, ca_file=authority.file, server_name="other.test")

    def names_the_cause() -> bool:
        error = driver.error("create", payload=ONE)
        return error["reason"] != "OUTCOME_UNKNOWN" and "certificate" in error["message"]

    # On a slow machine, the deadline can pass before the handshake fails.
    until(names_the_cause, "a certificate error")
    assert not proxy.requests


def test_ca_and_certificate_are_reloaded(case: Case, client: str, proxy: Proxy, tmp_path: Path) -> None:
    ca_file, certificate_file, key_file = (tmp_path / name for name in ("ca.crt", "tls.crt", "tls.key"))

    def rotate(name: str) -> None:
        authority = Authority(tmp_path / name)
        for source, target in zip(
            (authority.file, *authority.issue("app")), (ca_file, certificate_file, key_file), strict=True
        ):
            shutil.copy(source, target)
        proxy.use_tls(authority, clients=authority)

    rotate("first")
    driver = case.start(
        client, ca_file=ca_file, certificate_file=certificate_file, key_file=key_file, server_name=SERVER_NAME
    )
    driver.call("stats")
    rotate("second")
    driver.call("stats")
