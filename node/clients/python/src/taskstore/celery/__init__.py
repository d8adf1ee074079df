"""TaskStore as the broker and result backend of Celery.

```python
from celery import Celery

url = "taskstore+https://demo.shop.svc:7400"
app = Celery("shop", broker=url, backend=url)
```

Celery knows these addresses as soon as this package is installed. Programs that use Kombu alone import this
module.
"""

from celery.app.backends import BACKEND_ALIASES

from taskstore import hook as hook

from .backend import Backend
from .transport import Transport

__all__ = ["Backend", "Transport"]

# Celery looks for the first word of a URL in this table. A package that runs from its source needs the entry.
BACKEND_ALIASES["taskstore"] = f"{__name__}:Backend"
