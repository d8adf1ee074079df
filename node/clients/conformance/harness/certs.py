"""Certificates, made with `openssl`."""

import subprocess
from pathlib import Path
from typing import NamedTuple

SERVER_NAME = "store.test"
"""The name in the certificates of client ports and proxies."""


class Pair(NamedTuple):
    """The files of a certificate and its key."""

    certificate: Path
    key: Path


class Authority:
    """A certificate authority."""

    def __init__(self, directory: Path) -> None:
        directory.mkdir(parents=True)
        self._directory = directory
        self.file, self._key = self._create("ca", "-subj", f"/CN={directory.name}")

    def issue(self, name: str) -> Pair:
        """Issue a certificate for a server or client with this DNS name."""
        return self._create(
            name,
            *("-subj", "/CN=taskstore", "-CA", self.file, "-CAkey", self._key),
            *("-addext", "basicConstraints=critical,CA:false"),
            *("-addext", "extendedKeyUsage=serverAuth,clientAuth"),
            *("-addext", f"subjectAltName=DNS:{name}"),
        )

    def _create(self, name: str, *arguments: str | Path) -> Pair:
        pair = Pair(self._directory / f"{name}.crt", self._directory / f"{name}.key")
        key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", pair.key)
        output = ("-days", "2", "-out", pair.certificate)
        subprocess.run(
            ["openssl", "req", "-x509", *key, *output, *arguments], check=True, capture_output=True
        )
        return pair
