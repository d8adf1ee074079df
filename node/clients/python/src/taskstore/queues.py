"""An alias of `taskstore.client.queues`, for existing imports."""

from .client.queues import *
from .client.queues import QueueOperations

QueueCalls = QueueOperations
