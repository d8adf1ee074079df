"""Durable revokes.

Celery broadcasts a revoke to the running workers, which keep it only in memory. So the sender also stores
it as a record, and workers look up every task that they claim.
"""

import logging
from typing import Any

from kombu.exceptions import ContentDisallowed, DecodeError
from kombu.serialization import loads

from taskstore.client.records import Put
from taskstore.client.store import AsyncStore, Store
from taskstore.errors import NotAllowedError
from taskstore.task import Task

from . import envelope
from .runtime import EFFECTS_MAX, KEYS_MAX, ignore_permission_denied

log = logging.getLogger("taskstore")

PREFIX = "celery/revoked/"
ID_BYTES_MAX = 400
"""Keeps a key within the store's limit."""


def save_revokes(store: Store, command: dict[str, Any], seconds: float) -> None:
    """Store the task ids of a remote control command, if it revokes them on all workers."""
    try:
        body = loads(command["body"], command["content-type"], command["content-encoding"])
    except ContentDisallowed, DecodeError:
        return
    if not isinstance(body, dict) or body.get("method") not in {"revoke", "terminate"}:
        return
    if body.get("destination") or body.get("pattern"):
        return
    ids = (body.get("arguments") or {}).get("task_id")
    keys = sorted(set(filter(None, map(_key, ids if isinstance(ids, list | tuple | set) else [ids]))))
    try:
        for start in range(0, len(keys), EFFECTS_MAX):
            store.write(*(Put(key, b"", seconds) for key in keys[start : start + EFFECTS_MAX]))
    except NotAllowedError as error:
        log.warning("the revoke reaches only the workers that are running now: %s", error)


async def find_revoked(store: AsyncStore, tasks: list[Task]) -> dict[str, object]:
    """Return the Celery id of each revoked task, by its id in the store."""
    keys = {task.id: key for task in tasks if (key := _key(_celery_id(task.payload)))}
    wanted = sorted(set(keys.values()))
    found: set[str] = set()
    with ignore_permission_denied():
        for start in range(0, len(wanted), KEYS_MAX):
            body = {"keys": wanted[start : start + KEYS_MAX]}
            response = await store.run(store._post("/records:get", body))
            found.update(record["key"] for record in response["records"])
    return {task.id: _celery_id(task.payload) for task in tasks if keys.get(task.id) in found}


def mark_revoked(celery_id: object) -> None:
    """Notify this worker, which then skips the task, stores its state and sends the usual signals."""
    from celery.worker import state  # noqa: PLC0415  Producers should not load the worker.

    state.revoked.add(celery_id)


def _celery_id(message: Any) -> object:
    """Return the task id of a message. In message protocol 1 it is not a header."""
    try:
        return envelope.decode(message["headers"].get("id") or message["properties"].get("correlation_id"))
    except TypeError, KeyError, AttributeError, ValueError:
        return None


def _key(celery_id: object) -> str | None:
    text = "" if celery_id is None else str(celery_id)
    return PREFIX + text if text and text.isprintable() and len(text.encode()) <= ID_BYTES_MAX else None
