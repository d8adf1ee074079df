"""Python's worker with an empty handler, which prints a line at its first task: `python3 worker.py QUEUE PORT`."""

import itertools
import sys

from taskstore import Store, Task, Worker

worker = Worker(Store(f"127.0.0.1:{sys.argv[2]}", namespace="default"))
handled = itertools.count()


@worker.handler(sys.argv[1])
def handle(_: Task) -> None:
    if next(handled) == 0:
        print("started", flush=True)


worker.run()
