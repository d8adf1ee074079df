"""A Kombu channel: publishes messages as tasks, and receives them through a `Consumer`."""

from collections.abc import Callable
from contextlib import nullcontext
from datetime import UTC, datetime
from typing import Any, NamedTuple
from uuid import UUID
from weakref import WeakValueDictionary

from kombu.transport import virtual
from kombu.transport.base import to_rabbitmq_queue_arguments

from taskstore.protocol.queue_names import to_queue_name
from taskstore.protocol.wire import JSON_TYPE, new_id
from taskstore.task import Complete, Task
from taskstore.v1 import NEW_TASK_KIND_BYTES_MAX
from taskstore.worker.worker import default_name

from . import envelope
from .bindings import Binding, bind, bindings, expiry
from .consumer import TASKS_MAX, Consumer, delivery_tag_of
from .revocations import mark_revoked, save_revokes
from .runtime import ignore_permission_denied
lazy from .transport import Transport

WAITING = ("AVAILABLE", "SCHEDULED", "RETRYABLE")
"""The states that Celery counts as queued."""
QUEUE_ORDERS = ("round_robin", "priority", "sorted")
CONTROL_SUFFIX = ".pidbox"
"""Ends the name of the exchanges for remote control."""
CELERY_ID_BYTES_MAX = 90
"""Leaves room in the task id for a unique suffix."""


class Subscription(NamedTuple):
    """A callback subscribed to a queue."""

    queue: str
    no_ack: bool
    callback: Callable[[Any], object]


class Channel(virtual.Channel):
    """A channel of a connection."""

    supports_fanout = True
    highest_first = False
    """If true, priority 9 is highest, as with RabbitMQ. Otherwise 0 is, as with Redis."""
    queue_order_strategy = "round_robin"
    from_transport_options = (
        *virtual.Channel.from_transport_options,
        "highest_first",
        "queue_order_strategy",
    )

    def __init__(self, connection: Transport, **kwargs: Any) -> None:
        super().__init__(connection, **kwargs)
        if self.queue_order_strategy not in QUEUE_ORDERS:
            message = (
                f"queue_order_strategy must be one of {QUEUE_ORDERS}, but is {self.queue_order_strategy!r}"
            )
            raise ValueError(message)
        self._transport = connection
        self._store = connection.store
        self._subscriptions: dict[str, Subscription] = {}
        self._expiries: dict[str, float] = {}
        self._temporary: set[str] = set()
        self._unsettled: WeakValueDictionary[str, Any] = WeakValueDictionary()
        self._consumer: Consumer | None = None
        self._prefetch = 0

    @property
    def consumer(self) -> Consumer:
        """The channel's consumer. It is created on first use, because producers need none."""
        if self._consumer is None:
            is_ordered = self.queue_order_strategy != "round_robin"
            self._consumer = Consumer(
                self._transport.address, default_name(), self._on_tasks, is_ordered=is_ordered
            )
            self._consumer.limit(self._prefetch)
        return self._consumer

    def _on_tasks(self, tasks: list[Task]) -> None:
        self._transport.on_tasks(self, tasks)

    # Exchanges and queues.

    def prepare_queue_arguments(self, arguments: dict[str, Any], **kwargs: Any) -> Any:
        """Translate queue options to RabbitMQ's argument names."""
        return to_rabbitmq_queue_arguments(arguments, **kwargs)

    def _new_queue(
        self, queue: str, *, auto_delete: bool = False, arguments: dict[str, Any] | None = None, **_: object
    ) -> None:
        if auto_delete:
            self._temporary.add(queue)
        expires_ms = (arguments or {}).get("x-expires")
        if expires_ms:
            self._expiries[queue] = expires_ms / 1_000

    def _queue_bind(self, exchange: str, routing_key: str, _pattern: str | None, queue: str) -> None:
        if queue in self._temporary and exchange.endswith(CONTROL_SUFFIX):
            self._empty(queue)  # Commands for an earlier worker of the same name, such as a shutdown.
        seconds = self._expiries.get(queue)
        binding = Binding(exchange, routing_key or "", queue, expiry(seconds) if seconds else None)
        # Celery publishes directly to auto-created queues, so producers need no record access.
        with ignore_permission_denied() if exchange == routing_key == queue else nullcontext():
            bind(self._store, binding)
        if seconds:
            self._transport.keep_alive(binding, seconds)

    def get_table(self, exchange: str) -> list[tuple[str, str | None, str]]:
        """Return routing key, pattern and queue of each binding."""
        table = []
        for binding in bindings(self._store, exchange):
            if binding.is_expired:
                self._unbind(binding)
                self._empty(binding.queue)
            else:
                kind = self.typeof(exchange)
                table.append(kind.prepare_bind(binding.queue, exchange, binding.routing_key, None))
        return table

    def _unbind(self, binding: Binding) -> None:
        self._transport.let_expire(binding)
        self._store.delete(binding.key)

    def queue_unbind(self, queue: str, exchange: str = "", routing_key: str = "", **_: object) -> None:
        """Remove a binding."""
        self.state.binding_delete(queue, exchange, routing_key)
        self._unbind(Binding(exchange, routing_key or "", queue))

    def queue_delete(self, queue: str, if_unused: bool = False, if_empty: bool = False, **_: object) -> None:  # noqa: ARG002, FBT001, FBT002
        """Delete the messages and bindings of a queue."""
        if if_empty and self._waiting(queue):
            return
        for exchange, routing_key, _arguments in list(self.state.queue_bindings(queue)):
            self._unbind(Binding(exchange, routing_key or "", queue))
        self.state.queue_bindings_delete(queue)
        self._empty(queue)

    def _empty(self, queue: str) -> None:
        """Purge a queue. Without permission to delete tasks, claim and complete them instead."""
        with ignore_permission_denied():
            self._purge(queue)
            return
        while tasks := self._store.claim(to_queue_name(queue), max_tasks=TASKS_MAX):
            self._store.settle([(task, Complete()) for task in tasks])

    def _size(self, queue: str) -> int:
        """Return 0 without the `Read` permission, because Kombu calls this on every queue declaration."""
        with ignore_permission_denied():
            return self._waiting(queue)
        return 0

    def _waiting(self, queue: str) -> int:
        counts: dict[str, Any] = {**self._store.stats(to_queue_name(queue))}
        return sum(counts[state.lower()] for state in WAITING)

    def _purge(self, queue: str) -> int:
        return self._store.act("DELETE", to_queue_name(queue), states=WAITING)

    # Publishing.

    def basic_publish(self, message: dict[str, Any], exchange: str, routing_key: str, **kwargs: Any) -> Any:
        """Publish a message."""
        if exchange and exchange.endswith(CONTROL_SUFFIX):
            save_revokes(self._store, message, self._transport.address.revoke_expires)
        return super().basic_publish(message, exchange, routing_key, **kwargs)

    def encode_body(self, body: Any, encoding: str | None = None) -> Any:
        """Keep a text body unencoded, so that it is readable in the web UI and CLI."""
        return (body, "utf-8") if isinstance(body, str) else super().encode_body(body, encoding)

    def _next_delivery_tag(self) -> str:
        """Return an empty tag. Tags are assigned on delivery."""
        return ""

    def _put(self, queue: str, message: dict[str, Any], **_: object) -> None:
        headers = message.get("headers") or {}
        options: dict[str, Any] = {
            "id": _task_id(headers.get("id")),
            "kind": _printable(headers.get("task"), NEW_TASK_KIND_BYTES_MAX),
            "priority": self._get_message_priority(message, reverse=self.highest_first),
            "content_type": JSON_TYPE,
        }
        start = _not_before(headers.get("eta"))
        if start is not None:
            options["not_before"] = start
        self._store.create(to_queue_name(queue), envelope.encode(message), **options)

    def _put_fanout(self, exchange: str, message: dict[str, Any], routing_key: str, **_: object) -> None:
        for queue in self._lookup(exchange, routing_key):
            self._put(queue, message)

    # Consuming.

    def basic_qos(self, prefetch_size: int = 0, prefetch_count: int = 0, *_: object, **__: object) -> None:  # noqa: ARG002
        """Limit the number of unacknowledged messages. 0 means unlimited."""
        self._prefetch = prefetch_count
        if self._consumer is not None:
            self._consumer.limit(prefetch_count)

    def basic_consume(
        self,
        queue: str,
        no_ack: bool,  # noqa: FBT001
        callback: Callable[[Any], object],
        consumer_tag: str,
        **_: object,
    ) -> None:
        """Subscribe a callback to a queue."""
        self._subscriptions[consumer_tag] = Subscription(queue, no_ack, callback)
        self._consume()

    def basic_cancel(self, consumer_tag: str) -> None:
        """Cancel a subscription."""
        if self._subscriptions.pop(consumer_tag, None):
            self._consume()

    def _consume(self) -> None:
        queues = [one.queue for one in self._subscriptions.values()]
        if self.queue_order_strategy == "sorted":
            queues.sort()
        self.consumer.consume(dict.fromkeys(map(to_queue_name, queues)))

    def deliver(self, task: Task) -> None:
        """Pass a task to the callback subscribed to its queue."""
        revoked = self.consumer.revoked.get(task.id)
        for subscription in self._subscriptions.values():
            if to_queue_name(subscription.queue) == task.queue:
                message = self._message(task, no_ack=subscription.no_ack)
                if message is not None:
                    if revoked:
                        mark_revoked(revoked)
                    subscription.callback(message)
                return
        self.consumer.release(delivery_tag_of(task))

    def basic_get(self, queue: str, no_ack: bool = False, **_: object) -> Any:  # noqa: FBT001, FBT002
        """Return a message, or None if the queue is empty."""
        task = self.consumer.take(to_queue_name(queue))
        return task and self._message(task, no_ack=no_ack)

    def _message(self, task: Task, *, no_ack: bool) -> Any:
        tag = delivery_tag_of(task)
        try:
            raw = envelope.decode(task.payload)
            raw["properties"]["delivery_tag"] = tag
            if task.lease_expirations or task.attempts > 1:
                raw["properties"]["delivery_info"]["redelivered"] = True
            message = self.Message(raw, channel=self)
        except (TypeError, KeyError, ValueError) as error:
            self.consumer.discard(tag, f"the payload is not a Celery message: {error!r}")
            return None
        if no_ack:
            self.consumer.complete(tag)
        else:
            self._unsettled[tag] = message
        return message

    def basic_ack(self, delivery_tag: str, multiple: bool = False) -> None:  # noqa: ARG002, FBT001, FBT002
        """Complete the message's task."""
        self.consumer.complete(delivery_tag)

    def basic_reject(self, delivery_tag: str, requeue: bool = False) -> None:  # noqa: FBT001, FBT002
        """Dead-letter a message, or fail its attempt so that it is redelivered."""
        if requeue:
            self.consumer.requeue(delivery_tag)
        else:
            self.consumer.discard(delivery_tag, "the consumer rejected the message")

    def basic_recover(self, requeue: bool = False) -> None:  # noqa: ARG002, FBT001, FBT002
        """Release all unacknowledged messages."""
        self.consumer.release_all()

    def close(self) -> None:
        """Close the channel and release unacknowledged messages."""
        if not self.closed:
            self._subscriptions.clear()
            if self._consumer is not None:
                self._consumer.close()
        super().close()

    def abandon(self) -> None:
        """Detach from a broken connection. Running tasks continue and are acknowledged later."""
        self.closed = True
        self._subscriptions.clear()
        if self._consumer is not None:
            self._consumer.abandon(self._unsettled.__contains__)


def _printable(text: object, max_bytes: int) -> str:
    if not isinstance(text, str) or not text.isprintable():
        return ""
    return text.encode()[:max_bytes].decode(errors="ignore")


def _task_id(celery_id: object) -> str:
    """Return a unique id that starts with Celery's id, which all retries of a task share."""
    readable = _printable(str(celery_id) if isinstance(celery_id, UUID) else celery_id, CELERY_ID_BYTES_MAX)
    return f"{readable}/{new_id()}" if readable else new_id()


def _not_before(eta: object) -> datetime | None:
    """Parse an ETA. Celery uses UTC by default."""
    if not isinstance(eta, str):
        return None
    try:
        start = datetime.fromisoformat(eta.replace("Z", "+00:00"))
    except ValueError:  # The Celery worker reports the invalid ETA.
        return None
    return start if start.tzinfo else start.replace(tzinfo=UTC)
