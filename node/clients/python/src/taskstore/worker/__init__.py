"""The worker: `engine` claims and settles tasks, and `executors` or `process_pool` run their handlers."""

from .worker import Worker

__all__ = ["Worker"]
