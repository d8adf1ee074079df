"""TaskStore as the backend of Django's tasks.

```python
INSTALLED_APPS = [..., "taskstore.django"]
TASKS = {"default": {"BACKEND": "taskstore.django.Backend"}}
```

`python manage.py taskstore_worker` does the tasks.
"""

from .backend import Backend

__all__ = ["Backend"]
