"""Maps Celery and Django queue names to valid TaskStore queue names."""

import hashlib
import re
from functools import lru_cache

NAME_MAX = 63
HASH_CHARACTERS = 10


@lru_cache(maxsize=256)
def to_queue_name(name: str) -> str:
    """Return a valid name unchanged. Sanitize and shorten any other, and append a hash."""
    if re.fullmatch(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,62}", name):
        return name
    digest = hashlib.sha256(name.encode(errors="surrogatepass")).hexdigest()[:HASH_CHARACTERS]
    readable = re.sub(r"[^A-Za-z0-9_.-]+", "-", name).strip(".-")
    return f"{readable[: NAME_MAX - HASH_CHARACTERS - 1]}-{digest}".lstrip("-")
