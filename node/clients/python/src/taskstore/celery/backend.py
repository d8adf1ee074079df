"""The result backend. Results are records with a TTL."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from celery.backends.base import KeyValueStoreBackend
from celery.exceptions import BackendStoreError
from celery.exceptions import TimeoutError as CeleryTimeoutError
from celery.states import PENDING, READY_STATES, SUCCESS
from kombu.utils.encoding import bytes_to_str, ensure_bytes

from taskstore import clock
from taskstore.client.records import Put, Unchanged
from taskstore.client.store import Store
from taskstore.errors import OutcomeUnknownError, StoreError, UnavailableError

from .chords import Chord
from .runtime import expire, remove, store, values, wait_for_change, write_if
from .url import SCHEME, StoreUrl

WAIT_SECONDS = 1.0
"""Long-poll time. Between polls, Celery checks whether a parent task has failed."""
CHORD_SECONDS = 30 * 86_400
"""Default for `result_chord_expires`. A chord's records are deleted when it ends."""
CHUNK_BYTES = 256 << 10
"""A saved group spans records of this size, and a full chunk is always followed by another.

Readers depend on the size, and it fits in a record.
"""


class Backend(KeyValueStoreBackend):
    """Stores results, groups and chord counters."""

    implements_incr = True
    supports_native_join = True
    supports_autoexpire = True

    def __init__(self, app: Any, url: str | None = None, **kwargs: Any) -> None:
        super().__init__(app, url=url, **kwargs)
        options = app.conf.get("result_backend_transport_options") or {}
        self._address = StoreUrl.read(url or f"{SCHEME}://", options)

    def as_uri(self, include_password: bool = False) -> str:  # noqa: ARG002, FBT001, FBT002
        """Return the URL, which holds no password. Celery's own parser rejects one with several addresses."""
        return str(self.url or f"{SCHEME}://")

    @staticmethod
    def key_t(part: object) -> str:
        """Convert a part of a key to text. A task id may be a UUID."""
        return str(bytes_to_str(part))

    @property
    def client(self) -> Store:
        """The client, shared by all threads."""
        return store(self._address)

    def exception_safe_to_retry(self, exc: BaseException) -> bool:
        """Return whether `result_backend_always_retry` may retry an operation."""
        return isinstance(exc, UnavailableError | OutcomeUnknownError)

    def get(self, key: str) -> bytes | None:
        """Return a value."""
        chunks: list[bytes] = []
        while record := self.client.record(_chunk_key(key, len(chunks))):
            chunks.append(record.value)
            if len(record.value) < CHUNK_BYTES or not key.startswith(self.group_keyprefix):
                return b"".join(chunks)
        return None

    def mget(self, keys: Sequence[str]) -> list[bytes | None]:
        """Return the value of each key."""
        found = values(self.client, keys)
        return [found.get(key) for key in keys]

    def set(self, key: str, value: str | bytes) -> None:
        """Set a value that expires after `result_expires`."""
        self._set(key, ensure_bytes(value), self.expires)

    def _set(self, key: str, value: bytes, seconds: float | None) -> None:
        if not key.startswith(self.group_keyprefix):
            self._put(key, value, seconds)
            return
        # Readers start at the first chunk, so write it last.
        for number in reversed(range(len(value) // CHUNK_BYTES + 1)):
            self._put(
                _chunk_key(key, number), value[number * CHUNK_BYTES : (number + 1) * CHUNK_BYTES], seconds
            )

    def _set_with_state(self, key: str, value: str | bytes, state: str) -> None:
        """Set a task's state, unless it has already succeeded.

        A retry can finish before the previous attempt has recorded its RETRY state.
        """
        if state == SUCCESS:
            self.set(key, value)
            return
        is_set = False
        while not is_set:
            record = self.client.record(key)
            if record and self.decode_result(record.value)["status"] == SUCCESS:
                return
            unchanged = Unchanged(key, revision=record.revision if record else 0)
            is_set = self._put(key, ensure_bytes(value), self.expires, unchanged)

    def _put(self, key: str, value: bytes, seconds: float | None, *when: Unchanged) -> bool:
        """Set a value if the conditions hold, and return whether they did."""
        try:
            # To Celery, `result_expires = 0` means never.
            return bool(write_if(self.client, when, Put(key, value, seconds or None)))
        except UnavailableError, OutcomeUnknownError:
            raise
        except StoreError as error:
            message = f"the store rejected the result: {error}"
            raise BackendStoreError(message) from error

    def delete(self, key: str) -> None:
        """Delete a value. Celery ends a chord this way, and its results then get the normal expiry."""
        if key.startswith(self.chord_keyprefix):
            parts = self._chord(key).close(self.expires or CHORD_SECONDS)
            if self.expires:
                expire(self.client, [self.get_key_for_task(part) for part in parts], self.expires)
            return
        self.client.delete(key)
        if key.startswith(self.group_keyprefix):
            remove(self.client, f"{key}/")

    @property
    def _chord_seconds(self) -> float | None:
        given = self.app.conf.get("result_chord_expires")
        seconds = CHORD_SECONDS if given is None else self.prepare_expires(given)
        return max(seconds, self.expires) if seconds and self.expires else None

    def _chord(self, key: str) -> Chord:
        return Chord(self.client, key, self._chord_seconds)

    def _apply_chord_incr(self, header_result_args: Sequence[Any], body: Any, **_: Any) -> None:  # noqa: ARG002
        """Save a chord's header before it is sent."""
        self.ensure_chords_allowed()
        header = self.app.GroupResult(*header_result_args)
        self._chord(self.get_key_for_chord(header.id)).open()
        saved = ensure_bytes(self.encode({"result": header.as_tuple()}))
        self._set(self.get_key_for_group(header.id), saved, self._chord_seconds)

    def set_chord_size(self, group_id: str, chord_size: int) -> None:
        """Record the number of header tasks."""
        self._chord(self.get_key_for_chord(group_id)).set_size(chord_size)

    def on_chord_part_return(self, request: Any, state: str, result: Any, **kwargs: Any) -> None:
        """Count a finished header task, and send the body after the last one.

        If the worker dies here, the task is redelivered. It counts only once, and still sends the body.
        """
        if not request.group or not request.chord:
            return
        chord = self._chord(self.get_key_for_chord(request.group))
        # The body needs all results, so keep them as long as the chord.
        found = values(self.client, [self.get_key_for_task(request.id)] if self.expires else [])
        if chord.count(request.id, *(Put(key, value, chord.seconds) for key, value in found.items())):
            request.chord["chord_size"] = 0
            send_body = partial(super().on_chord_part_return, request, state, result, **kwargs)
            chord.end_with(send_body, self._address.lease)

    def incr(self, key: str) -> int:  # noqa: ARG002
        """Return the chord counter. Celery reads it only after the last header task."""
        return 0

    def wait_for_pending(
        self,
        result: Any,
        timeout: float | None = None,
        *,
        on_message: Callable[[dict[str, Any]], object] | None = None,
        on_interval: Callable[[], object] | None = None,
        callback: Callable[..., object] | None = None,
        propagate: bool = True,
        **_: object,
    ) -> Any:
        """Return a task's result. Celery's own version rejects `on_message`."""
        meta = self.wait_for(result.id, timeout, on_interval=on_interval, on_message=on_message)
        result._maybe_set_cache(meta)
        return result.maybe_throw(propagate=propagate, callback=callback)

    def wait_for(
        self,
        task_id: str,
        timeout: float | None = None,
        interval: float = 0.5,  # noqa: ARG002
        no_ack: bool = True,  # noqa: ARG002, FBT001, FBT002
        on_interval: Callable[[], object] | None = None,
        *,
        on_message: Callable[[dict[str, Any]], object] | None = None,
    ) -> dict[str, Any]:
        """Wait for a task's result by watching its record. `on_message` receives each new state."""
        self._ensure_not_eager()
        end = float("inf") if timeout is None else clock.monotonic() + timeout
        after = self.client.position(self.get_key_for_task(task_id))
        reported = None
        while True:
            meta: dict[str, Any] = self.get_task_meta(task_id)
            # Exceptions compare by identity, so compare their text.
            if on_message and meta["status"] != PENDING and (state := repr(meta)) != reported:
                reported = state
                on_message(meta)
            if on_interval and meta["status"] != SUCCESS:
                on_interval()  # Raises the error of a failed parent task.
            if meta["status"] in READY_STATES:
                return meta
            left = end - clock.monotonic()
            if left <= 0:
                message = "The operation timed out."
                raise CeleryTimeoutError(message)
            after = wait_for_change(self.client, after, min(left, WAIT_SECONDS))


def _chunk_key(key: str, number: int) -> str:
    return f"{key}/{number}" if number else key
