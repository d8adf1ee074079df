"""Where a store is, and which certificates its clients trust and show."""

from __future__ import annotations

import os
import ssl
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

DEFAULT_PORT = 7400


@dataclass(frozen=True, kw_only=True)
class Settings:
    """How to reach a store. What is not given comes from the variables of the `taskstore` command."""

    endpoints: str | tuple[str, ...] = "localhost:7400"
    """Addresses of the client port, host:port. If a member does not answer, the next one is asked."""
    namespace: str = "default"
    ca_file: str | None = None
    """PEM file with the CA of the store. Without it, only addresses with https:// use TLS."""
    server_name: str | None = None
    """The name in the store's certificate, if it is not the address's host."""
    certificate_file: str | None = None
    """PEM file with your certificate, for a store that asks for one."""
    key_file: str | None = None
    token_file: str | None = None
    """File with your token, for a store with rules. Without it, the one that the operator mounts is used."""

    @classmethod
    def find(cls, **given: Any) -> Settings:
        """Return the settings, with `TASKSTORE_ENDPOINTS` for `endpoints` and so on."""
        known = {field.name: os.environ.get(f"TASKSTORE_{field.name.upper()}") for field in fields(cls)}
        chosen = {name: given[name] if given.get(name) is not None else known[name] for name in known}
        settings = cls(**{name: value for name, value in chosen.items() if value})
        settings.check()
        return settings

    @property
    def urls(self) -> tuple[str, ...]:
        """The addresses as URLs."""
        given = self.endpoints.split(",") if isinstance(self.endpoints, str) else self.endpoints
        return tuple(self._url(endpoint.strip()) for endpoint in given)

    def _url(self, endpoint: str) -> str:
        url = endpoint if "://" in endpoint else f"{'https' if self.ca_file else 'http'}://{endpoint}"
        parts = urlsplit(url)
        if (
            parts.scheme not in {"http", "https"}
            or not parts.hostname
            or parts.path.strip("/")
            or parts.query
        ):
            raise ValueError(f"the endpoint {endpoint!r} must be host:port")
        if parts.scheme == "http" and self.ca_file:
            raise ValueError(f"the endpoint {endpoint!r} does not use TLS, but a CA file is given")
        host = f"[{parts.hostname}]" if ":" in parts.hostname else parts.hostname
        return f"{parts.scheme}://{host}:{parts.port or DEFAULT_PORT}"

    def check(self) -> None:
        """Raise an error for settings that can never work, before the first request."""
        if bool(self.certificate_file) != bool(self.key_file):
            raise ValueError("a certificate file and its key file must be given together")
        if any(url.startswith("https:") for url in self.urls):
            self.ssl_context()
        elif self.certificate_file:
            raise ValueError("a certificate file needs a CA file: without it there is no TLS")

    def ssl_context(self) -> ssl.SSLContext:
        """Return the TLS settings for one connection, from the files as they are now."""
        for name in filter(None, (self.ca_file, self.certificate_file, self.key_file)):
            if not Path(name).is_file():
                raise FileNotFoundError(f"there is no file {name}")
        context = ssl.create_default_context(cafile=self.ca_file)
        # From version 3.13 on, Python refuses CAs without extensions that many private ones lack.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.set_alpn_protocols(["http/1.1"])
        if self.certificate_file:
            context.load_cert_chain(self.certificate_file, self.key_file)
        return context


SETTING_NAMES = frozenset(field.name for field in fields(Settings))
"""The names of the settings, which Celery and Django take, too."""
