"""Bearer token authentication. Kubernetes mounts the token file and rotates it."""

import ipaddress
import os
from functools import lru_cache
from pathlib import Path
from urllib.parse import urlsplit

from taskstore.errors import error_for


def auth_header(name: str | None, url: str) -> dict[str, str]:
    """Return the authorization header, if there is a token. It is sent only over TLS or loopback."""
    if not name or not _is_secure(url) or not os.access(name, os.R_OK):
        return {}
    try:
        found = os.stat(name)  # noqa: PTH116  `Path` is five times slower, on every request.
        token = _read(name, found.st_ino, found.st_mtime_ns, found.st_size)
    except OSError:
        return {}
    if not token.isascii() or not token.isprintable():
        raise error_for(
            "TOKEN_INVALID", f"the token in {name} must be one line of printable ASCII characters"
        )
    return {"authorization": f"Bearer {token}"} if token else {}


@lru_cache(maxsize=16)
def _read(name: str, *_version: int) -> str:
    """Read the file. The version is only part of the cache key."""
    return Path(name).read_text(encoding="utf-8-sig", errors="replace").strip()


@lru_cache(maxsize=64)
def _is_secure(url: str) -> bool:
    parts = urlsplit(url)
    host = parts.hostname or ""
    if parts.scheme == "https" or host == "localhost":
        return True
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False
