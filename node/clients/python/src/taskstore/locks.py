"""An alias of `taskstore.client.locks`, for existing imports."""

from .client.locks import *
from .client.locks import RETRY_SECONDS

REST_SECONDS = RETRY_SECONDS
