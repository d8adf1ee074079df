"""The result backend: results are records that end by themselves."""

from __future__ import annotations

import time
from functools import partial
from typing import TYPE_CHECKING, Any

from celery.backends.base import KeyValueStoreBackend
from celery.exceptions import BackendStoreError
from celery.exceptions import TimeoutError as CeleryTimeoutError
from celery.states import READY_STATES, SUCCESS
from kombu.utils.encoding import bytes_to_str, ensure_bytes

from taskstore.client.records import Put, Unchanged
from taskstore.errors import OutcomeUnknownError, StoreError, UnavailableError

from .chords import Chord
from .runtime import expire, remove, store, values, wait_for_change
from .url import SCHEME, StoreUrl

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from taskstore.client.store import Store

WAIT_SECONDS = 1.0
"""How long one request waits for a change. In between, Celery looks whether an earlier task has failed."""
CHORD_SECONDS = 30 * 86_400
"""How long a chord may take, unless `result_chord_expires` says so. Its records go when it ends."""
CHUNK_BYTES = 256 << 10
"""What a record holds. A saved group takes several: each full one is followed by another."""


class Backend(KeyValueStoreBackend):
    """Keeps results, groups and the counters of chords."""

    key_t = staticmethod(bytes_to_str)
    implements_incr = True
    supports_native_join = True
    supports_autoexpire = True

    def __init__(self, app: Any, url: str | None = None, **kwargs: Any) -> None:
        super().__init__(app, url=url, **kwargs)
        options = app.conf.get("result_backend_transport_options") or {}
        self._address = StoreUrl.read(url or f"{SCHEME}://", options)

    @property
    def client(self) -> Store:
        """The client that all threads share."""
        return store(self._address)

    def exception_safe_to_retry(self, exc: BaseException) -> bool:
        """Tell whether `result_backend_always_retry` may repeat an operation."""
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
        """Set a value, which ends after `result_expires`."""
        self._set(key, ensure_bytes(value), self.expires)

    def _set(self, key: str, value: bytes, seconds: float | None) -> None:
        if not key.startswith(self.group_keyprefix):
            self._put(key, value, seconds)
            return
        # Readers begin with the first piece, so it comes last.
        for number in reversed(range(len(value) // CHUNK_BYTES + 1)):
            self._put(
                _chunk_key(key, number), value[number * CHUNK_BYTES : (number + 1) * CHUNK_BYTES], seconds
            )

    def _set_with_state(self, key: str, value: str | bytes, state: str) -> None:
        """Set the state of a task, unless it has succeeded.

        A retry can be done before the process of the attempt before it has noted that there is one.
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
        """Set a value if the record is unchanged. Return whether that was so."""
        try:
            written = self.client.write(Put(key, value, seconds or 0), when=when)
        except (UnavailableError, OutcomeUnknownError):
            raise
        except StoreError as error:
            message = f"the store refuses the result: {error}"
            raise BackendStoreError(message) from error
        if any(record.lease_token for record in written.found):
            message = f"the record {key} is leased by another program"
            raise BackendStoreError(message)
        return written.done

    def delete(self, key: str) -> None:
        """Forget a value. Celery ends a chord by that, and its results then stay as long as others."""
        if key.startswith(self.chord_keyprefix):
            parts = self._chord(key).close(self.expires or CHORD_SECONDS)
            if self.expires:
                expire(self.client, [self.get_key_for_task(part) for part in parts], self.expires)
            return
        self.client.delete(key)
        if key.startswith(self.group_keyprefix):
            remove(self.client, f"{key}/")

    @property
    def _chord_seconds(self) -> float:
        given = self.app.conf.get("result_chord_expires")
        seconds = CHORD_SECONDS if given is None else self.prepare_expires(given)
        return max(seconds, self.expires) if seconds and self.expires else 0

    def _chord(self, key: str) -> Chord:
        return Chord(self.client, key, self._chord_seconds)

    def _apply_chord_incr(self, header_result_args: Sequence[Any], body: Any, **_: Any) -> None:  # noqa: ARG002
        """Note the parts of a chord before they are sent."""
        self.ensure_chords_allowed()
        header = self.app.GroupResult(*header_result_args)
        self._chord(self.get_key_for_chord(header.id)).open()
        saved = ensure_bytes(self.encode({"result": header.as_tuple()}))
        self._set(self.get_key_for_group(header.id), saved, self._chord_seconds)

    def set_chord_size(self, group_id: str, chord_size: int) -> None:
        """Note how many parts a chord has."""
        self._chord(self.get_key_for_chord(group_id)).set_size(chord_size)

    def on_chord_part_return(self, request: Any, state: str, result: Any, **kwargs: Any) -> None:
        """Count a finished part of a chord, and start the body after the last one.

        A part whose worker dies now is done again. It counts once, and starts the body if it is the last one.
        """
        if not request.group or not request.chord:
            return
        chord = self._chord(self.get_key_for_chord(request.group))
        # The last part needs all results, so they stay as long as the chord.
        found = values(self.client, [self.get_key_for_task(request.id)] if self.expires else [])
        if chord.count(request.id, *(Put(key, value, chord.seconds) for key, value in found.items())):
            request.chord["chord_size"] = 0
            send_body = partial(super().on_chord_part_return, request, state, result, **kwargs)
            chord.end_with(send_body, self._address.lease)

    def incr(self, key: str) -> int:  # noqa: ARG002
        """Return the counter. Celery asks for it only after the last part."""
        return 0

    def wait_for(
        self,
        task_id: str,
        timeout: float | None = None,
        interval: float = 0.5,  # noqa: ARG002
        no_ack: bool = True,  # noqa: ARG002, FBT001, FBT002
        on_interval: Callable[[], object] | None = None,
    ) -> dict[str, Any]:
        """Return the result of a task as soon as there is one. The store tells when the record changes."""
        self._ensure_not_eager()
        end = float("inf") if timeout is None else time.monotonic() + timeout
        after = self.client.position(self.get_key_for_task(task_id))
        while True:
            meta: dict[str, Any] = self.get_task_meta(task_id)
            if on_interval and meta["status"] != SUCCESS:
                on_interval()  # Raises the error of an earlier task, which is the cause of a failure here.
            if meta["status"] in READY_STATES:
                return meta
            left = end - time.monotonic()
            if left <= 0:
                message = "The operation timed out."
                raise CeleryTimeoutError(message)
            after = wait_for_change(self.client, after, min(left, WAIT_SECONDS))


def _chunk_key(key: str, number: int) -> str:
    """Return the key of a piece of a value."""
    return f"{key}/{number}" if number else key
