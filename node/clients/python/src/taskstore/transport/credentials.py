"""The Secret with a store's address, CA and token, which the operator generates and a pod mounts."""

import os
from pathlib import Path
from typing import Any

DIRECTORY = "/var/run/secrets/taskstore"


def with_mounted(chosen: dict[str, Any]) -> dict[str, Any]:
    """Fill in the settings that no argument or variable has chosen."""
    directory = Path(os.environ.get("TASKSTORE_CREDENTIALS_DIR") or DIRECTORY)
    token, ca = directory / "token", directory / "ca.crt"
    endpoints = _read(directory / "endpoints").strip()
    settings = {"endpoints": endpoints, **chosen} if endpoints else dict(chosen)
    # The token never expires, so it goes only to a server that the Secret's own CA vouches for.
    if endpoints and ca.exists():
        if "http://" not in str(settings["endpoints"]):
            settings.setdefault("ca_file", str(ca))
        if "ca_file" not in settings or _certificates(ca).isdisjoint(
            _certificates(Path(settings["ca_file"]))
        ):
            return settings
    return {"token_file": str(token), **settings}


def _certificates(file: Path) -> set[str]:
    """Return the Base64 text of each certificate. Two copies of a bundle differ during a CA rotation."""
    blocks = _read(file).split("-----BEGIN CERTIFICATE-----")[1:]
    return {"".join(block.partition("-")[0].split()) for block in blocks}


def _read(file: Path) -> str:
    try:
        return file.read_text(encoding="utf-8-sig", errors="replace")
    except OSError:
        return ""
