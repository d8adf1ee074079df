"""The command `manage.py taskstore_worker`."""

from __future__ import annotations

import socket
from functools import partial
from typing import Any

from django.core.management.base import BaseCommand, CommandError
from django.tasks import DEFAULT_TASK_BACKEND_ALIAS, task_backends

from taskstore.django.backend import Backend
from taskstore.django.runner import run
from taskstore.protocol.queue_names import to_queue_name
from taskstore.worker import Worker


class Command(BaseCommand):
    """Does the tasks of a backend."""

    help = "Does the tasks of a TaskStore until SIGTERM or Ctrl-C"

    def add_arguments(self, parser: Any) -> None:
        """Name the options."""
        parser.add_argument(
            "--backend", default=DEFAULT_TASK_BACKEND_ALIAS, help="Name of the backend in TASKS"
        )
        parser.add_argument("--queue", action="append", help="Only this queue. Can be given several times")
        parser.add_argument("--concurrency", type=int, default=10, help="Tasks at a time, in threads")
        parser.add_argument("--grace", type=float, default=25, help="Seconds for running tasks after SIGTERM")

    def handle(self, *_: object, **options: Any) -> None:
        """Work until a signal."""
        backend = task_backends[options["backend"]]
        if not isinstance(backend, Backend):
            message = f"TASKS[{options['backend']!r}] is no backend of TaskStore"
            raise CommandError(message)
        queues = options["queue"] or sorted(backend.queues)
        unknown = set(queues) - backend.queues
        if backend.queues and unknown:
            message = f"TASKS[{backend.alias!r}] has no queue {min(unknown)!r}"
            raise CommandError(message)
        if not queues:
            message = f"name a --queue, because TASKS[{backend.alias!r}] allows any"
            raise CommandError(message)
        name = socket.gethostname()
        worker = Worker(backend.store, concurrency=options["concurrency"], grace=options["grace"], name=name)
        for queue in queues:
            worker.handler(to_queue_name(queue))(partial(run, backend, name))
        self.stdout.write(f"doing the tasks of {', '.join(queues)}")
        worker.run()
