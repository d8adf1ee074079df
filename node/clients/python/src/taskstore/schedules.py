"""An alias of `taskstore.client.schedules`, for existing imports."""

from .client.schedules import *
from .client.schedules import ScheduleOperations

ScheduleCalls = ScheduleOperations
