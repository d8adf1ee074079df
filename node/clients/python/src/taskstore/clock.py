"""The real clocks. An application's tests may freeze time, but the store's time keeps running."""

import time
from functools import partial

# Freezegun replaces every module attribute that is one of these functions, but does not look into a partial.
monotonic = partial(time.monotonic)
time_ns = partial(time.time_ns)
