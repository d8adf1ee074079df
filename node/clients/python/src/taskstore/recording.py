"""What a recording store holds, and how it responds to requests. See `testing`."""

from __future__ import annotations

import json
import re
from base64 import b64decode
from typing import TYPE_CHECKING, Any
from urllib.parse import unquote

from .errors import ScheduleNotFoundError, TaskNotFoundError, error_for
from .protocol.messages import GroupLimits, QueueRules, QueueStats
from .protocol.names import earlier_name
from .protocol.validation import check_task, invalid
from .protocol.wire import to_base64, to_fields
from .task import FINISHED, Complete, Failure, Outcome, Task
from .transport.retry import Response

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .transport.retry import Attempt

Body = dict[str, Any]
STOPPED = "the workflow stopped: step {} did not complete"
FAILING_ERROR_BYTES_MAX = 256


class Recording:
    """The tasks, schedules and queue settings that a test has created, in the JSON form of the API."""

    def __init__(self) -> None:
        self.created: list[Task] = []
        self._tasks: list[Body] = []
        self._schedules: dict[str, Body] = {}
        self._settings: dict[str, Body] = {}

    def respond(self, attempt: Attempt) -> Response:
        """Run a request, or raise `NotImplementedError` if it needs a store."""
        try:
            return Response(200, {}, json.dumps(self._run(attempt)).encode())
        except (TaskNotFoundError, ScheduleNotFoundError) as error:
            return Response(404, {}, json.dumps({"reason": error.reason, "detail": error.detail}).encode())

    def _run(self, attempt: Attempt) -> Body:
        path, _, query = attempt.path.partition("?")
        route = re.fullmatch(r".*?/namespaces/[^/]+/(\w+)(?:/([^/:]*))?(.*)", path)
        collection, name, rest = route.groups("") if route else ("", "", "")
        name, request = unquote(name), json.loads(attempt.content or "{}")
        match attempt.method, collection, rest:
            case "POST", "queues", "/tasks":
                body = self._create(name, request)
            case "POST", "queues", "/tasks:batch":
                body = {"results": [{"created": self._create(name, task)} for task in request["tasks"]]}
            case "POST", "records", ":write":
                body = self._write(request)
            case "GET", "tasks", "":
                body = self._find(name)
            case "GET", "workflows", "":
                body = self._workflow(self._find(name), only_children="children=true" in query)
            case "GET" | "PUT", "schedules", "":
                body = self._schedule(name, request)
            case "GET" | "PUT", "queues", "":
                body = self._queue(name, request)
            case "POST", "queues", "/groups:set":
                body = {**request, "limits": _with_defaults(GroupLimits, request["limits"])}
            case _:
                raise NotImplementedError(f"{attempt.method} {path} needs a store, such as `taskstore dev`")
        return body

    def runnable(self) -> Iterator[Task]:
        """Yield each unfinished task once its children have finished. It must be settled before the next."""
        while task := next(filter(self._is_ready, self._tasks), None):
            failed = self._failures(task)
            if failed and task.get("needs_success"):
                cause = failed[0]
                error = cause["error"] if cause["state"] == "CANCELLED" else STOPPED.format(cause["id"])
                task.update(state="CANCELLED", error=error)
            else:
                task["children_failed"] = len(failed)
                yield Task.read(task)

    def settle(self, task_id: str, outcome: Outcome) -> None:
        """Finish the task that is running, unless its handler already has."""
        task = next((one for one in self._tasks if one["id"] == task_id and self._is_ready(one)), {})
        if isinstance(outcome, Complete):
            task.update(state="COMPLETED", result=to_base64(outcome.result))
        else:
            task.update(
                state="DISCARDED", error=outcome.error if isinstance(outcome, Failure) else "released"
            )

    def _create(self, queue: str, task: Body) -> Body:
        check_task(queue, task, len(b64decode(task["payload"])))
        self.created.append(Task.read({**task, "queue": queue}))
        self._tasks.append({**task, "queue": queue, "state": "AVAILABLE"})
        return {"id": task["id"], "revision": len(self.created), "existed": False}

    def _write(self, request: Body) -> Body:
        creates = [effect["create"] for effect in request["effects"] if "create" in effect]
        settles = [effect.get("settle", {}) for effect in request["effects"]]
        completes = [settle["complete"] for settle in settles if "complete" in settle]
        has_records = any("record" in condition for condition in request["conditions"])
        if has_records or len(creates) + len(completes) < len(request["effects"]):
            raise NotImplementedError("a transaction without a store can only create and complete tasks")
        for create in creates:
            check_task(create["queue"], create["task"], len(b64decode(create["task"]["payload"])))
        for create in creates:
            self._create(create["queue"], create["task"])
        for complete in completes:
            self.settle(complete["id"], Complete(b64decode(complete["result"])))
        return {"done": True, "revision": len(self.created), "added": [], "found": []}

    def _schedule(self, name: str, request: Body) -> Body:
        if request:
            self._schedules[name] = {**request, "name": name, "next_ms": 0, "last_ms": 0, "last_id": ""}
        if name not in self._schedules:
            raise error_for("SCHEDULE_NOT_FOUND", f"schedule {name} not found")
        return self._schedules[name]

    def _queue(self, name: str, request: Body) -> Body:
        self._settings[name] = _with_defaults(QueueRules, request or self._settings.get(name, {}))
        stats = dict.fromkeys(QueueStats.__annotations__, 0)
        return {"queue": name, "paused": False, "rules": self._settings[name], "stats": stats}

    def _find(self, task_id: str) -> Body:
        for task in self._tasks:
            if task["id"] == task_id:
                return task
        raise error_for("TASK_NOT_FOUND", f"task {task_id} not found")

    def _children(self, task: Body) -> list[Body]:
        parent = task.get("waits_with") or task["id"]
        return [child for child in self._tasks if child.get("parent") == parent]

    def _failures(self, task: Body) -> list[Body]:
        """Return the children that did not complete, and the failures that cleanup steps pass on."""
        failed = []
        for child in self._children(task):
            if child["state"] != "COMPLETED":
                failed.append(child)
            elif child.get("cleanup"):
                failed += self._failures(child)[:1]
        return failed

    def _is_ready(self, task: Body) -> bool:
        return task["state"] not in FINISHED and all(one["state"] in FINISHED for one in self._children(task))

    def _workflow(self, task: Body, *, only_children: bool) -> Body:
        last = task
        while last.get("parent"):
            last = self._find(last["parent"])
        steps = [last]
        for one in steps:
            if not one.get("waits_with"):
                steps += self._children(one)
        states = {one["state"] for one in steps}
        ended = next((state for state in ("DISCARDED", "CANCELLED") if state in states), "COMPLETED")
        ids = {one["id"] for one in steps}
        dead = next((one for one in self._tasks if one["id"] in ids and one["state"] == "DISCARDED"), {})
        if not states <= FINISHED:
            status = "FAILING" if dead else "RUNNING"
        elif last["state"] != "COMPLETED" or (last.get("cleanup") and self._failures(last)):
            status = "STUCK"
        else:
            status, dead = "COMPLETED", {}
        return {
            "id": last["id"],
            "status": status,
            "failing_step": dead.get("id", ""),
            "failing_error": dead.get("error", "").encode()[:FAILING_ERROR_BYTES_MAX].decode(errors="ignore"),
            "state": ended if states <= FINISHED else "RUNNING",
            "steps": self._children(task) if only_children else steps,
            "next_page_token": "",
        }


def _with_defaults(settings: type, given: Body) -> Body:
    defaults = to_fields(dict.fromkeys(map(earlier_name, settings.__annotations__), 0))
    if unknown := given.keys() - defaults.keys():
        raise invalid(min(unknown), "is not a setting")
    return defaults | given
