"""An alias of `taskstore.protocol.wire`, for existing imports."""

from .protocol.wire import *
