"""Teaches Celery the URLs of stores as soon as the package is installed, so an app only changes its URL.

Kombu, the messaging library of Celery, has a fixed table of brokers. Of installed packages it loads only
entry points that name serializers. So this one adds the missing row to the table, and names no serializer.
"""

from kombu.transport import TRANSPORT_ALIASES

TRANSPORT_ALIASES["taskstore"] = "taskstore.celery:Transport"

NO_SERIALIZER = (None, None, "application/vnd.taskstore", "utf-8")
