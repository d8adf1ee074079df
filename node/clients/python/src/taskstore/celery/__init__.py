"""TaskStore as a Celery broker and result backend.

```python
from celery import Celery

url = "taskstore+https://demo.shop.svc:7400"
app = Celery("shop", broker=url, backend=url)
```

Installing the package registers these URLs with Celery. Applications that use only Kombu import this module.
"""

from celery.app.backends import BACKEND_ALIASES

from taskstore import hook as hook

from .backend import Backend
from .transport import Transport

__all__ = ["Backend", "Transport"]

# Celery resolves URL schemes in this table. The entry point is missing when running from source.
BACKEND_ALIASES["taskstore"] = f"{__name__}:Backend"
