"""Names the app, which brings the command of the worker."""

from django.apps import AppConfig


class TaskStoreConfig(AppConfig):
    """The app `taskstore.django`."""

    name = "taskstore.django"
    label = "taskstore"
    verbose_name = "TaskStore"
