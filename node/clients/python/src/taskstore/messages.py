"""An alias of `taskstore.protocol.messages`, for existing imports."""

from .protocol.messages import *
