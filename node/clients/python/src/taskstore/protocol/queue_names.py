"""Names of queues in other libraries, as names that the store takes."""

from __future__ import annotations

import hashlib
import re

NAME_MAX = 63
HASH_CHARACTERS = 10


def to_queue_name(name: str) -> str:
    """Return the name of a queue in the store.

    Most names are the same. One with other characters, or a longer one, is shortened and gets a hash.
    """
    if re.fullmatch(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,62}", name):
        return name
    digest = hashlib.sha256(name.encode(errors="surrogatepass")).hexdigest()[:HASH_CHARACTERS]
    readable = re.sub(r"[^A-Za-z0-9_.-]+", "-", name).strip(".-")
    return f"{readable[: NAME_MAX - HASH_CHARACTERS - 1]}-{digest}".lstrip("-")
