"""An alias of `taskstore.client.store`, for existing imports."""

from .client.store import *
