"""An alias of `taskstore.client.records`, for existing imports."""

from .client.records import *
from .client.records import RecordOperations

RecordCalls = RecordOperations
