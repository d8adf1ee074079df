"""Sets up and inspects a case's namespace, bypassing the proxy and the client under test."""

import base64
import json
import uuid
from typing import Any

from .cluster import Cluster
from .wait import until

QUEUE = "mail"
"""The queue of every case that needs only one."""


class Store:
    """A new namespace in a cluster."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.namespace = uuid.uuid4().hex

    def request(self, method: str, path: str, body: object = None) -> Any:
        """Send a request for a path in the namespace."""
        return self.cluster.request(method, f"/v1/namespaces/{self.namespace}{path}", body)

    def rejection(self, method: str, path: str, body: object = None) -> Any:
        """Send a request that must fail, and return the problem."""
        return self.cluster.request(method, f"/v1/namespaces/{self.namespace}{path}", body, is_valid=False)

    def create(self, *ids: str, queue: str = QUEUE, payload: object = 1, **fields: object) -> None:
        """Create tasks with a JSON payload."""
        tasks = [{"id": one, "json": payload, "content_type": "application/json", **fields} for one in ids]
        results = self.request("POST", f"/queues/{queue}/tasks:batch", {"tasks": tasks})["results"]
        assert all("created" in result for result in results), results

    def task(self, task_id: str) -> Any:
        """Return a task with its payload and result."""
        return self.request("GET", f"/tasks/{task_id}?view=FULL")

    def until_state(self, task_id: str, state: str) -> Any:
        """Wait until a task is in this state, and return it."""

        def find() -> Any:
            task = self.task(task_id)
            assert task["state"] == state or not task["finished_ms"], task
            return task if task["state"] == state else None

        return until(find, f"task {task_id} to be {state}")

    def stats(self) -> Any:
        """Return the queue's statistics."""
        return self.request("GET", f"/queues/{QUEUE}/stats")

    def put(self, *keys: str) -> None:
        """Set records to 1."""
        effects = [{"put": {"key": key, "value": base64.b64encode(b"1").decode()}} for key in keys]
        self.request("POST", "/records:write", {"request_id": uuid.uuid4().hex, "effects": effects})

    def record(self, key: str) -> Any:
        """Return a record, or None."""
        return next(iter(self.request("POST", "/records:get", {"keys": [key]})["records"]), None)


def parsed(field: str) -> Any:
    """Parse the JSON in a payload, result or value of a response."""
    return json.loads(base64.b64decode(field))
