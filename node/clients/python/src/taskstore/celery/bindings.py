"""Which queues get the messages of an exchange. Bindings are records, so all processes see the same ones.

A queue with an expiry, such as the mailbox of a worker or of `celery inspect`, is in use for as long as its
consumer says so. After that, the next process that publishes to the exchange removes it with its messages.
"""

from __future__ import annotations

import hashlib
import json
import time
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import quote

if TYPE_CHECKING:
    from taskstore.client.records import Record
    from taskstore.client.store import Store

PREFIX = "celery/bindings/"
EXPIRY_SECONDS_MIN = 120.0
"""The shortest expiry, as clocks of machines differ."""
KEY_HASH_CHARACTERS = 32


class Binding(NamedTuple):
    """A queue gets the messages of an exchange that have this routing key."""

    exchange: str
    routing_key: str
    queue: str
    used_until: float | None = None
    """Unix time at which nobody uses the queue any more. None: it stays."""

    @property
    def key(self) -> str:
        """The key of the record. It is the same for all processes that declare the binding."""
        identity = json.dumps([self.exchange, self.routing_key, self.queue])
        digest = hashlib.sha256(identity.encode()).hexdigest()
        return prefix_of(self.exchange) + digest[:KEY_HASH_CHARACTERS]

    @classmethod
    def read(cls, record: Record) -> Binding:
        """Read a record."""
        return cls(**record.json)

    @property
    def is_expired(self) -> bool:
        """Whether the queue has expired."""
        return self.used_until is not None and self.used_until < time.time()


def prefix_of(exchange: str) -> str:
    """Return how the keys of an exchange begin. Long names with the same start share a prefix."""
    return f"{PREFIX}{quote(exchange, safe='')[:200]}/"


def bindings(store: Store, exchange: str) -> list[Binding]:
    """Return all bindings of an exchange, also those that are over."""
    found = map(Binding.read, store.records(prefix_of(exchange), limit=None))
    return [binding for binding in found if binding.exchange == exchange]


def bind(store: Store, binding: Binding) -> None:
    """Add a binding, or note that its queue is still in use."""
    if binding.used_until is None and store.record(binding.key):
        return  # Each process declares its queues, and a read costs less than a write.
    store.put(binding.key, binding._asdict())


def expiry(seconds: float) -> float:
    """Return the time until which a queue is in use from now on."""
    return time.time() + max(seconds, EXPIRY_SECONDS_MIN)
