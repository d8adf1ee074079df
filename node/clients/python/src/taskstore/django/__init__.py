"""TaskStore as a backend for Django's tasks framework.

```python
INSTALLED_APPS = [..., "taskstore.django"]
TASKS = {"default": {"BACKEND": "taskstore.django.Backend"}}
```

`python manage.py taskstore_worker` runs the tasks.
"""

from .backend import Backend

__all__ = ["Backend"]
