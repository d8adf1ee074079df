"""The clients that a handler gets from its task."""

from dataclasses import asdict
from functools import cache, cached_property

from taskstore.client.store import AsyncStore, Store
from taskstore.transport.settings import Settings


class HandlerClients:
    """A worker's client, and one of the other kind for the same store. Both connect on first use."""

    def __init__(self, given: Store | AsyncStore) -> None:
        self._given = given

    @cached_property
    def blocking(self) -> Store:
        """The client for functions."""
        return self._given if isinstance(self._given, Store) else Store(**asdict(self._given.settings))

    @cached_property
    def asynchronous(self) -> AsyncStore:
        """The client for coroutines."""
        given = self._given
        return given if isinstance(given, AsyncStore) else AsyncStore(**asdict(given.settings))

    async def close(self) -> None:
        """Close the client that the application does not own."""
        for client in list(vars(self).values()):
            if client is not self._given and (closing := client.close()):
                await closing

    def __reduce__(self) -> tuple[object, ...]:
        return _of_process, (self._given.settings,)


@cache
def _of_process(settings: Settings) -> HandlerClients:
    """Return the clients that all tasks of a handler process share."""
    return HandlerClients(Store(**asdict(settings)))
