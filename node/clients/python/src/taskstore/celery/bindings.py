"""Exchange bindings, stored as records so that all processes share them.

The consumer of an expiring queue, such as a worker's mailbox, keeps renewing its binding. Once that stops,
the next publisher to the exchange deletes the binding and the queue's messages.
"""

import hashlib
import json
import time
from typing import NamedTuple
from urllib.parse import quote

from taskstore.client.records import Record
from taskstore.client.store import Store

PREFIX = "celery/bindings/"
EXPIRY_SECONDS_MIN = 120.0
"""Lower limit that allows for clock skew."""
KEY_HASH_CHARACTERS = 32


class Binding(NamedTuple):
    """Routes an exchange's messages with this routing key to a queue."""

    exchange: str
    routing_key: str
    queue: str
    used_until: float | None = None
    """Unix time at which the queue expires, or None if it never does."""

    @property
    def key(self) -> str:
        """The record key, which is the same in every process that declares the binding."""
        identity = json.dumps([self.exchange, self.routing_key, self.queue])
        digest = hashlib.sha256(identity.encode()).hexdigest()
        return prefix_of(self.exchange) + digest[:KEY_HASH_CHARACTERS]

    @classmethod
    def read(cls, record: Record) -> Binding:
        """Parse a record."""
        return cls(**record.json)

    @property
    def is_expired(self) -> bool:
        """Whether the queue has expired."""
        return self.used_until is not None and self.used_until < time.time()


def prefix_of(exchange: str) -> str:
    """Return the key prefix of an exchange. Long names are truncated, so they may share a prefix."""
    return f"{PREFIX}{quote(exchange, safe='')[:200]}/"


def bindings(store: Store, exchange: str) -> list[Binding]:
    """Return all bindings of an exchange, including expired ones."""
    found = map(Binding.read, store.records(prefix_of(exchange)))
    return [binding for binding in found if binding.exchange == exchange]


def bind(store: Store, binding: Binding) -> None:
    """Add or renew a binding."""
    if binding.used_until is None and store.record(binding.key):
        return  # Every process declares its queues, and a read is cheaper than a write.
    store.put(binding.key, binding._asdict())


def expiry(seconds: float) -> float:
    """Return the expiry time of a queue that is renewed now."""
    return time.time() + max(seconds, EXPIRY_SECONDS_MIN)
