"""What a recording store holds, and how it responds to requests. See `testing`."""

import json
import re
from base64 import b64decode
from collections.abc import Iterator
from typing import Any
from urllib.parse import unquote

from .errors import DuplicateError, ScheduleNotFoundError, StoreError, TaskNotFoundError, error_for, invalid
from .protocol.messages import GroupSettings, QueueSettings, QueueStats
from .protocol.wire import to_base64, to_fields, with_start_time
from .task import FINISHED, Complete, Failure, Outcome, Task
from .transport.retry import Attempt, Response

type Body = dict[str, Any]
STOPPED = "the workflow stopped: step {} did not complete"
FAILING_ERROR_BYTES_MAX = 256
COMPARED = ("queue", "kind", "payload", "content_type", "priority", "lease_ms", "parent", "unique_key")
"""A repeated create must match the first in these fields."""


class Recording:
    """The tasks, schedules and queue settings that a test has created, in the JSON form of the API."""

    def __init__(self) -> None:
        self.created: list[Task] = []
        self._tasks: dict[str, Body] = {}
        self._schedules: dict[str, Body] = {}
        self._settings: dict[tuple[str, str], Body] = {}
        """By queue and group. The queue's own have no group."""

    def respond(self, attempt: Attempt) -> Response:
        """Run a request, or raise `NotImplementedError` if it needs a store."""
        try:
            return Response(200, {}, json.dumps(self._run(attempt)).encode())
        except (TaskNotFoundError, ScheduleNotFoundError, DuplicateError) as error:
            # An operation may handle these, so they must arrive as responses.
            problem = {"reason": error.reason, "detail": error.detail, **error.facts}
            return Response(400, {}, json.dumps(problem).encode())

    def _run(self, attempt: Attempt) -> Body:
        path, _, query = attempt.path.partition("?")
        route = re.fullmatch(r".*?/namespaces/[^/]+/(\w+)(?:/([^/:]*))?(.*)", path)
        collection, name, rest = route.groups("") if route else ("", "", "")
        name, request = unquote(name), json.loads(attempt.content or "{}")
        match attempt.method, collection, rest:
            case "POST", "queues", "/tasks":
                body = self._create(name, request)
            case "POST", "queues", "/tasks:batch":
                body = {"results": self._create_batch(name, request["tasks"])}
            case "POST", "records", ":write":
                body = self._write(request)
            case "GET", "tasks", "":
                body = self._find(name)
            case "GET", "workflows", "":
                body = self._workflow(self._find(name), only_children="children=true" in query)
            case "GET" | "PUT", "schedules", "":
                body = self._schedule(name, request)
            case "POST", "schedules", ":pause" | ":resume":
                body = self._schedule(name, {**self._schedule(name, {}), "paused": rest == ":pause"})
            case "GET" | "PATCH", "queues", "":
                stats = dict.fromkeys(QueueStats.__annotations__, 0)
                settings = self._update(name, "", request)
                body = {"queue": name, "paused": False, "settings": settings, "stats": stats}
            case "POST", "queues", "/groups:update":
                body = {**request, "settings": self._update(name, request["group"], request["settings"])}
            case _:
                raise NotImplementedError(f"{attempt.method} {path} needs a store, such as `taskstore dev`")
        return body

    def runnable(self) -> Iterator[Task]:
        """Yield each unfinished task once its children have finished. It must be settled before the next."""
        while task := next(filter(self._is_ready, self._tasks.values()), None):
            failed = self._failures(task)
            if failed and not (task.get("always") or task.get("cleanup")):
                step = failed[0].get("failed_step") or failed[0]["id"]
                task.update(
                    state="CANCELLED", cause="FAILED_STEP", failed_step=step, error=STOPPED.format(step)
                )
            else:
                task.update(state="RUNNING", children_failed=len(failed))
                yield Task.read(task)

    def settle(self, task_id: str, outcome: Outcome) -> None:
        """Finish the task that is running, unless its handler already has."""
        task = self._tasks.get(task_id)
        if not task or not self._is_ready(task):
            return
        if isinstance(outcome, Complete):
            task.update(state="COMPLETED", result=to_base64(outcome.result))
        else:
            task.update(
                state="DISCARDED", error=outcome.error if isinstance(outcome, Failure) else "released"
            )

    def _create(self, queue: str, request: Body) -> Body:
        task = {**with_start_time(request), "queue": queue}
        if found := self._tasks.get(task["id"]):
            if not _is_repeat(task, found, has_delay=bool(request.get("delay_ms"))):
                raise _duplicate(found)
            if found["state"] in {"DISCARDED", "CANCELLED"} and found.get("cause") != "REPLACED":
                raise error_for(f"TASK_{found['state']}", f"task {found['id']} exists, and has ended")
        elif (found := self._key_holder(task)) and _replaces(task, found):
            found.update(state="CANCELLED", error="", cause="REPLACED")
            found = None
        if not found:
            self.created.append(Task.read(task))
            self._tasks[task["id"]] = {**task, "state": "AVAILABLE"}
        return {"id": (found or task)["id"], "revision": len(self._tasks), "existed": bool(found)}

    def _create_batch(self, queue: str, requests: list[Body]) -> list[Body]:
        results: list[Body] = []
        for request in requests:
            try:
                results.append({"created": self._create(queue, request)})
            except StoreError as error:
                results.append({"error": {"reason": error.reason, "message": error.detail}})
        return results

    def _key_holder(self, task: Body) -> Body | None:
        """Return the unfinished task that holds a new task's unique key."""
        if key := task.get("unique_key"):
            states = {"AVAILABLE", "RUNNING"} if task.get("unique_running") else {"AVAILABLE"}
            for one in self._tasks.values():
                if (one["queue"], one.get("unique_key")) == (task["queue"], key) and one["state"] in states:
                    return one
        return None

    def _write(self, request: Body) -> Body:
        creates = [effect["create"] for effect in request["effects"] if "create" in effect]
        settles = [effect.get("settle", {}) for effect in request["effects"]]
        completes = [settle["complete"] for settle in settles if "complete" in settle]
        has_records = any("record" in condition for condition in request["conditions"])
        if has_records or len(creates) + len(completes) < len(request["effects"]):
            raise NotImplementedError("a transaction without a store can only create and complete tasks")
        tasks = [{**create["task"], "queue": create["queue"]} for create in creates]
        is_workflow = any(task.get("parent") for task in tasks)
        for task in tasks:
            if found := self._tasks.get(task["id"]):
                raise _duplicate(found)
            if is_workflow and (found := self._key_holder(task)) and not _replaces(task, found):
                raise _duplicate(found)
        # A task that completes here no longer holds its unique key.
        for complete in completes:
            self.settle(complete["id"], Complete(b64decode(complete["result"])))
        for create in creates:
            self._create(create["queue"], create["task"])
        return {"done": True, "revision": len(self._tasks), "added": [], "found": []}

    def _schedule(self, name: str, request: Body) -> Body:
        if request:
            if request["paused"] is None:
                request["paused"] = self._schedules.get(name, {}).get("paused", False)
            self._schedules[name] = {**request, "name": name, "next_ms": 0, "last_ms": 0, "last_id": ""}
        if name not in self._schedules:
            raise error_for("SCHEDULE_NOT_FOUND", f"schedule {name} not found")
        return self._schedules[name]

    def _update(self, queue: str, group: str, patch: Body) -> Body:
        """Merge a patch into the settings of a queue or group."""
        hints = (GroupSettings if group else QueueSettings).__annotations__
        defaults = to_fields({name: False if hint is bool else 0 for name, hint in hints.items()})
        settings = defaults | self._settings.get((queue, group), {})
        for field, value in patch.items():
            if field not in defaults:
                raise invalid(field, "is not a setting")
            if value == 0 and defaults[field] is not False:
                raise invalid(field, "must not be 0; null restores the default")
            settings[field] = value or defaults[field]
            if value is None and field.endswith("rate_limit"):
                period = field.replace("limit", "period_ms")
                settings[period] = patch.get(period) or 0
        self._settings[queue, group] = settings
        return settings

    def _find(self, task_id: str) -> Body:
        if task_id not in self._tasks:
            raise error_for("TASK_NOT_FOUND", f"task {task_id} not found")
        return self._tasks[task_id]

    def _children(self, task: Body) -> list[Body]:
        parent = task.get("waits_with") or task["id"]
        return [child for child in self._tasks.values() if child.get("parent") == parent]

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

    def _status(self, last: Body, ids: set[str]) -> tuple[str, Body]:
        """Return a workflow's status, and its failing step."""
        steps = [one for one in self._tasks.values() if one["id"] in ids]
        final_parents = set()
        for one in steps:
            if one["state"] not in {"AVAILABLE", "CANCELLED"} or one.get("parent") in final_parents:
                final_parents.add(one.get("waits_with") or one["id"])
        dead = [one for one in steps if one["state"] == "DISCARDED"]
        retriable = [one for one in dead if one.get("parent") not in final_parents]
        failing = (retriable or dead or [{}])[0]
        if last["state"] not in FINISHED:
            return "FAILING" if dead else "RUNNING", failing
        if retriable:
            return "STUCK", failing
        has_succeeded = last["state"] == "COMPLETED" and not (last.get("cleanup") and self._failures(last))
        if has_succeeded and not any(one.get("cleanup") for one in dead):
            return "COMPLETED", {}
        return "FAILED" if dead else "CANCELLED", failing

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
        status, dead = self._status(last, {one["id"] for one in steps})
        return {
            "id": last["id"],
            "status": status,
            "failing_step": dead.get("id", ""),
            "failing_error": dead.get("error", "").encode()[:FAILING_ERROR_BYTES_MAX].decode(errors="ignore"),
            "state": ended if states <= FINISHED else "RUNNING",
            "steps": self._children(task) if only_children else steps,
            "next_page_token": "",
        }


def _is_repeat(task: Body, first: Body, *, has_delay: bool) -> bool:
    compared = [*COMPARED, *task.keys() & {"max_attempts"}, *([] if has_delay else ["not_before_ms"])]
    return all((first.get(field) or None) == (task.get(field) or None) for field in compared)


def _replaces(task: Body, holder: Body) -> bool:
    return bool(task.get("replace")) and holder["state"] != "RUNNING"


def _duplicate(found: Body) -> StoreError:
    return error_for("DUPLICATE", f"task {found['id']} already exists", {"id": found["id"]})
