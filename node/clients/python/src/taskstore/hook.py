"""Registers the `taskstore` broker URL scheme with Celery when the package is installed.

Kombu has no entry point for transports, but it does load serializer entry points. So this module poses as
one, adds the transport alias on import, and registers no serializer.
"""

from kombu.transport import TRANSPORT_ALIASES

TRANSPORT_ALIASES["taskstore"] = "taskstore.celery:Transport"

NO_SERIALIZER = (None, None, "application/vnd.taskstore", "utf-8")
