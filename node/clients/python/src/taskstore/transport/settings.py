"""Connection settings: endpoints, namespace, TLS and credentials."""

import os
import ssl
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from .credentials import with_mounted

DEFAULT_PORT = 7400


@dataclass(frozen=True, kw_only=True)
class Settings:
    """How to connect to a store. Defaults come from the environment, and then from the mounted Secret."""

    endpoints: str | tuple[str, ...] = "localhost:7400"
    """Client endpoints as host:port. Requests fail over in this order."""
    namespace: str = "default"
    ca_file: str | None = None
    """PEM file with the store's CA. Without it, only https:// endpoints use TLS."""
    server_name: str | None = None
    """The name to verify in the server certificate, if it differs from the host."""
    certificate_file: str | None = None
    """PEM file with the client certificate, for mutual TLS."""
    key_file: str | None = None
    token_file: str | None = None
    """File with a bearer token. Defaults to the one that the operator mounts."""

    @classmethod
    def find(cls, **given: Any) -> Settings:
        """Merge the arguments with the environment: `TASKSTORE_ENDPOINTS` for `endpoints`, and so on."""
        chosen = {}
        for field in fields(cls):
            source, value = field.name, given.get(field.name)
            if value is None:
                source = f"TASKSTORE_{field.name.upper()}"
                value = os.environ.get(source)
            if value:
                chosen[field.name] = value
            elif value is not None and field.default is not None:
                # An unset template variable must not select another store or tenant.
                raise ValueError(f"{source} must not be empty; omit it for the default")
        settings = cls(**with_mounted(chosen))
        settings.check()
        return settings

    @property
    def urls(self) -> tuple[str, ...]:
        """The endpoints as URLs."""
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
        """Raise an error for invalid settings, before the first request."""
        if bool(self.certificate_file) != bool(self.key_file):
            raise ValueError("a certificate file and its key file must be given together")
        if any(url.startswith("https:") for url in self.urls):
            self.ssl_context()
        elif self.certificate_file:
            raise ValueError("a client certificate requires TLS: set a CA file")

    def ssl_context(self) -> ssl.SSLContext:
        """Load the current certificate files into a new TLS context."""
        for name in filter(None, (self.ca_file, self.certificate_file, self.key_file)):
            if not Path(name).is_file():
                raise FileNotFoundError(f"there is no file {name}")
        context = ssl.create_default_context(cafile=self.ca_file)
        # Strict verification requires extensions that many private CAs lack.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.set_alpn_protocols(["http/1.1"])
        if self.certificate_file:
            context.load_cert_chain(self.certificate_file, self.key_file)
        return context


SETTING_NAMES = frozenset(field.name for field in fields(Settings))
"""Celery and Django accept the same names as options."""
