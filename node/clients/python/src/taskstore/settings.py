"""An alias of `taskstore.transport.settings`, for existing imports."""

from .transport.settings import *
