"""The command `manage.py taskstore_worker`."""

import socket
from functools import partial
from typing import Any

from django.core.management.base import BaseCommand, CommandError
from django.tasks import DEFAULT_TASK_BACKEND_ALIAS, task_backends

from taskstore.client.store import DEADLINE_SECONDS
from taskstore.django.backend import Backend
from taskstore.django.runner import run
from taskstore.protocol.queue_names import to_queue_name
from taskstore.worker import Worker


class Command(BaseCommand):
    """Runs the tasks of a backend."""

    help = "Run a TaskStore worker until SIGTERM or Ctrl-C"

    def add_arguments(self, parser: Any) -> None:
        """Declare the options."""
        parser.add_argument(
            "--backend", default=DEFAULT_TASK_BACKEND_ALIAS, help="Name of the backend in TASKS"
        )
        parser.add_argument("--queue", action="append", help="Queue to process. Can be repeated")
        parser.add_argument("--concurrency", type=int, default=10, help="Number of worker threads")
        parser.add_argument("--grace", type=float, default=25, help="Shutdown grace period in seconds")

    def handle(self, *_: object, **options: Any) -> None:
        """Run the worker until it receives a signal."""
        backend = task_backends[options["backend"]]
        if not isinstance(backend, Backend):
            message = f"TASKS[{options['backend']!r}] is not a TaskStore backend"
            raise CommandError(message)
        queues = options["queue"] or sorted(backend.queues)
        unknown = set(queues) - backend.queues
        if backend.queues and unknown:
            message = f"TASKS[{backend.alias!r}] has no queue {min(unknown)!r}"
            raise CommandError(message)
        if not queues:
            message = f"--queue is required, because TASKS[{backend.alias!r}] does not list its queues"
            raise CommandError(message)
        Backend.default_deadline = DEADLINE_SECONDS
        worker = Worker(backend.store, concurrency=options["concurrency"], grace=options["grace"])
        for queue in queues:
            worker.handler(to_queue_name(queue))(partial(run, backend, socket.gethostname()))
        self.stdout.write(f"processing queues: {', '.join(queues)}")
        worker.run()
