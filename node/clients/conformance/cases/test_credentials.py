"""The Secret that the operator generates, mounted as a directory."""

import shutil
from pathlib import Path

import pytest

from harness.case import Case
from harness.certs import SERVER_NAME, Authority
from harness.proxy import Proxy
from harness.store import Store


@pytest.fixture
def mounted(proxy: Proxy, tmp_path: Path) -> Path:
    authority, directory = Authority(tmp_path / "ca"), tmp_path / "mounted"
    proxy.use_tls(authority)
    directory.mkdir()
    shutil.copy(authority.file, directory / "ca.crt")
    (directory / "endpoints").write_text(f"https://{proxy.endpoint}")
    (directory / "token").write_text("mounted-secret")
    return directory


def test_the_mount_has_the_address_the_ca_and_the_token(
    case: Case, client: str, proxy: Proxy, mounted: Path
) -> None:
    case.start(client, credentials_dir=mounted, server_name=SERVER_NAME).call("stats")
    assert proxy.requests[-1].token == "mounted-secret"


def test_the_token_goes_with_another_copy_of_the_ca(
    case: Case, client: str, proxy: Proxy, mounted: Path, tmp_path: Path
) -> None:
    rotating = tmp_path / "rotating.crt"
    bundle = Authority(tmp_path / "next").file.read_text() + (mounted / "ca.crt").read_text()
    rotating.write_text(bundle, newline="\r\n")
    driver = case.start(
        client, proxy.endpoint, credentials_dir=mounted, ca_file=rotating, server_name=SERVER_NAME
    )
    driver.call("stats")
    assert proxy.requests[-1].token == "mounted-secret"


def test_the_token_does_not_go_to_another_store(
    case: Case, client: str, store: Store, mounted: Path, tmp_path: Path
) -> None:
    authority, other = Authority(tmp_path / "other"), case.add_proxy(store.cluster)
    other.use_tls(authority)
    driver = case.start(
        client, other.endpoint, credentials_dir=mounted, ca_file=authority.file, server_name=SERVER_NAME
    )
    driver.call("stats")
    assert {request.token for request in other.requests} == {""}
