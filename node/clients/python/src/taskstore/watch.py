"""An alias of `taskstore.client.watch`, for existing imports."""

from .client.watch import *
