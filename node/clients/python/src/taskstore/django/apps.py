"""The Django app that provides the `taskstore_worker` command."""

from django.apps import AppConfig


class TaskStoreConfig(AppConfig):
    """The app `taskstore.django`."""

    name = "taskstore.django"
    label = "taskstore"
    verbose_name = "TaskStore"
