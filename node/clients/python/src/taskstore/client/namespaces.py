"""The list of namespaces, with their use of the store's capacity."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from taskstore.transport.retry import Flow

from .base import NAMESPACES_PATH, BaseClient, Operation


@dataclass(frozen=True, slots=True, kw_only=True)
class NamespaceUsage:
    """A namespace's use of memory or storage."""

    used_bytes: int
    limit_bytes: int
    """The namespace's quota, or its share of the store's budget if that is less."""
    full_message: str
    """Cause and remedy, if the namespace is at this limit. Otherwise empty."""

    @classmethod
    def read(cls, body: Mapping[str, Any]) -> NamespaceUsage:
        """Parse the usage in a response."""
        return cls(
            used_bytes=body["used_bytes"], limit_bytes=body["limit_bytes"], full_message=body["full_message"]
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class ListedNamespace:
    """A namespace in a listing."""

    name: str
    memory: NamespaceUsage
    storage: NamespaceUsage
    history_bytes: int
    """Finished tasks and error texts. They count against neither limit, and are evicted for space."""


class NamespaceOperations(BaseClient):
    """Operations across namespaces."""

    @Operation
    def namespaces(self, *, limit: int | None = None) -> Flow[list[ListedNamespace]]:
        """List the namespaces in which the caller may read something, up to `limit`."""
        found = yield from self._paginate("", {}, "namespaces", limit, base=NAMESPACES_PATH)
        return [
            ListedNamespace(
                name=one["namespace"],
                memory=NamespaceUsage.read(one["memory"]),
                storage=NamespaceUsage.read(one["storage"]),
                history_bytes=one["history_bytes"],
            )
            for one in found
        ]
