"""Shared base of `Store` and `AsyncStore`: request helpers and the `Operation` descriptor."""

import functools
from collections.abc import Callable, Coroutine, Mapping
from types import MethodType
from typing import Any, Concatenate, overload
from urllib.parse import quote

from taskstore.protocol.wire import Seconds, milliseconds
from taskstore.transport.async_connection import AsyncConnections
from taskstore.transport.coalescer import BatchKind
from taskstore.transport.connection import Connections
from taskstore.transport.retry import Flow, Request, Retrier
from taskstore.transport.settings import Settings
from taskstore.v1 import CLAIM_WAIT_MS_MAX, LIST_PAGE_SIZE_MAX

from .revisions import SeenRevisions
lazy from .store import AsyncStore, Store

NAMESPACES_PATH = "/v1/namespaces"
WAIT_SECONDS_MAX = CLAIM_WAIT_MS_MAX / 1_000
"""The longest long poll. A longer wait takes several requests."""


class Operation[**P, T]:
    """Turns a generator into a blocking method of `Store` and a coroutine method of `AsyncStore`."""

    def __init__(self, flow: Callable[Concatenate[Any, P], Flow[T]]) -> None:
        self._flow = flow

        def call(store: Any, *args: P.args, **kwargs: P.kwargs) -> Any:
            return store.run(flow(store, *args, **kwargs))

        self._call = functools.update_wrapper(call, flow)
        functools.update_wrapper(self, flow)

    @overload
    def __get__(self, store: None, owner: type) -> Operation[P, T]: ...
    @overload
    def __get__(self, store: Store, owner: type) -> Callable[P, T]: ...
    @overload
    def __get__(self, store: AsyncStore, owner: type) -> Callable[P, Coroutine[Any, Any, T]]: ...
    def __get__(self, store: Any, owner: type) -> Any:
        return self if store is None else MethodType(self._call, store)

    def __call__(self, store: BaseClient, *args: P.args, **kwargs: P.kwargs) -> Flow[T]:
        """Return the generator, so that another operation can `yield from` it."""
        return self._flow(store, *args, **kwargs)


class BaseClient:
    """Sends requests to the configured namespace."""

    def __init__(self, settings: Settings, deadline: Seconds) -> None:
        self.settings = settings
        self._retrier = Retrier(settings.urls, milliseconds(deadline) / 1_000, settings.token_file)
        self._base = f"{NAMESPACES_PATH}/{quote(settings.namespace, safe='')}"
        self._revisions = SeenRevisions()

    def _pool(self) -> Connections | AsyncConnections:
        raise NotImplementedError

    def _coalesce(self, kind: BatchKind, request: Request) -> Flow[Any]:
        return self._pool().coalescers[kind].send(request)

    def _post(
        self,
        path: str,
        body: Mapping[str, object],
        *,
        wait: Seconds = 0,
        deadline: Seconds | None = None,
        batch: BatchKind | None = None,
    ) -> Flow[Any]:
        seconds = float("inf") if deadline is None else milliseconds(deadline) / 1_000
        request = Request("POST", self._base + path, body, wait=milliseconds(wait) / 1_000, seconds=seconds)
        return self._coalesce(batch, request) if batch and not wait else self._retrier.send(request)

    def _put(self, path: str, body: Mapping[str, object]) -> Flow[Any]:
        return self._retrier.send(Request("PUT", self._base + path, body))

    def _patch(self, path: str, body: Mapping[str, object]) -> Flow[Any]:
        return self._retrier.send(Request("PATCH", self._base + path, body))

    def _delete(self, path: str, query: Mapping[str, object] | None = None) -> Flow[Any]:
        return self._retrier.send(Request("DELETE", self._base + path, query=query))

    def _get(self, path: str, query: Mapping[str, object] | None = None, *, wait: Seconds = 0) -> Flow[Any]:
        seconds = milliseconds(wait) / 1_000
        request = Request("GET", self._base + path, query=query, wait=seconds, mutates=False)
        return self._retrier.send(request)

    def _paginate(
        self, path: str, query: dict[str, object], name: str, limit: int | None, *, base: str = ""
    ) -> Flow[list[Any]]:
        """Return up to `limit` items of a list, or all if it is None. `base` defaults to the namespace."""
        path = (base or self._base) + path
        found: list[Any] = []
        while limit is None or len(found) < limit:
            left = LIST_PAGE_SIZE_MAX if limit is None else limit - len(found)
            query["page_size"] = min(LIST_PAGE_SIZE_MAX, left)
            page = yield from self._retrier.send(Request("GET", path, query=query, mutates=False))
            found += page[name]
            if name == "records":
                self._revisions.observe(page["revision"])
            if not page["next_page_token"]:
                break
            query["page_token"] = page["next_page_token"]
        return found
