"""The Python client's driver. See README.md for the protocol."""

import asyncio
import base64
import json
import os
import signal
import sys
import threading
import time
from collections import defaultdict
from contextlib import suppress
from functools import partial
from typing import Any

from taskstore import (
    AsyncStore,
    BatchError,
    Create,
    Failure,
    Group,
    NewTask,
    Put,
    Release,
    Steps,
    StoreError,
    Task,
    TypedQueue,
    Unchanged,
    Worker,
    chain,
    step,
)
from taskstore.testing import AsyncRecordingStore, run_all_async

Command = dict[str, Any]


def emit(event: str, **fields: object) -> None:
    """Write an event."""
    sys.stdout.buffer.write(json.dumps({"event": event, **fields}, ensure_ascii=False).encode() + b"\n")
    sys.stdout.buffer.flush()


def from_data(data: dict[str, str]) -> object:
    """Convert the protocol's data to a payload."""
    return json.loads(data["json"]) if "json" in data else base64.b64decode(data["bytes"])


def to_data(value: object) -> dict[str, str]:
    """Convert a payload to the protocol's data."""
    if value is None or isinstance(value, bytes):
        return {"bytes": base64.b64encode(value or b"").decode()}
    return {"json": json.dumps(value, ensure_ascii=False)}


def describe(task: Task) -> dict[str, object]:
    """Convert a task to the protocol's form."""
    plain = {name: getattr(task, name) for name in ("id", "state", "error", "children_failed")}
    return {**plain, "lease_token": str(task.lease_token), "payload": to_data(task.payload)}


def describe_group(group: Group) -> dict[str, object]:
    """Convert a group to the protocol's form."""
    limit = group.settings["max_concurrency"] or 0
    return {
        "group": group.name,
        "paused": group.paused,
        "max_concurrency": limit,
        "unfinished": group.unfinished,
    }


def steps(queue: str, node: Command) -> Steps:
    """Convert a node of a workflow."""
    if "parallel" in node:
        return chain([steps(queue, part) for part in node["parallel"]])
    if "chain" in node:
        return chain(*(steps(queue, part) for part in node["chain"]))
    return step(queue, node.get("id", ""), **node)


def given(command: Command, **names: str) -> Any:
    """Return a keyword argument for each of these fields that the command has. Durations become seconds."""
    values = {name: command[field] for name, field in names.items() if field in command}
    return {name: value / 1_000 if names[name].endswith("_ms") else value for name, value in values.items()}


def options(command: Command) -> Any:
    """Return the task options in a command."""
    return given(command, id="id", kind="kind", priority="priority", delay="delay_ms", timeout="timeout_ms")


class Driver:
    """Runs commands on one client."""

    def __init__(self) -> None:
        self._store = AsyncStore(deadline=int(os.environ["DRIVER_DEADLINE_MS"]) / 1_000)
        if os.environ.get("DRIVER_TEST_HELPER"):
            self._store = AsyncRecordingStore()
        self._running: dict[int, asyncio.Task[None]] = {}
        self._claimed: dict[str, Task] = {}
        self._worker: Worker | None = None
        self._locks: dict[str, Any] = {}
        self._finished: defaultdict[str, asyncio.Event] = defaultdict(asyncio.Event)

    async def run(self) -> None:
        """Start each command as it arrives, until stdin ends."""
        loop = asyncio.get_running_loop()
        lines: asyncio.Queue[bytes] = asyncio.Queue()

        def read() -> None:
            for line in sys.stdin.buffer:
                loop.call_soon_threadsafe(lines.put_nowait, line)
            loop.call_soon_threadsafe(lines.put_nowait, b"")

        threading.Thread(target=read, daemon=True).start()
        while line := await lines.get():
            command = json.loads(line)
            self._running[command["n"]] = asyncio.create_task(self._respond(command))

    async def _respond(self, command: Command) -> None:
        try:
            emit("response", n=command["n"], value=await self._call(command))
        except asyncio.CancelledError:
            emit("response", n=command["n"], error={"reason": "ABORTED", "message": "cancelled"})
        except Exception as error:
            reason = error.reason if isinstance(error, StoreError) else ""
            emit("response", n=command["n"], error={"reason": reason, "message": str(error)})

    async def _call(self, command: Command) -> object:  # noqa: PLR0911, PLR0912, PLR0915  One branch per call.
        store = self._store.from_any_member() if command.get("any_member") else self._store
        queue = command["queue"]
        task_id, key, name = (command.get(field, "") for field in ("id", "key", "name"))
        lease = given(command, lease="lease_ms").get("lease")
        match command["call"]:
            case "create":
                created = await store.create(queue, from_data(command["payload"]), **options(command))
                return {"id": created.id, "revision": str(created.revision), "existed": created.existed}
            case "create_many":
                new = [NewTask(from_data(task["payload"]), **options(task)) for task in command["tasks"]]
                try:
                    results = await store.create_many(queue, new)
                except BatchError as error:
                    results = list(error.results)
                return [
                    {"error": one.reason}
                    if isinstance(one, StoreError)
                    else {"id": one.id, "existed": one.existed}
                    for one in results
                ]
            case "claim":
                wait = command["wait_ms"] / 1_000
                tasks = await store.claim(queue, max_tasks=command["max_tasks"], wait=wait, lease=lease)
                self._claimed |= {task.id: task for task in tasks}
                return [describe(task) for task in tasks]
            case "extend":
                await store.extend(self._claimed[task_id], lease)
            case "complete":
                await store.complete(self._claimed[task_id], from_data(command["result"]))
            case "fail":
                await store.fail(self._claimed[task_id], command["message"])
            case "release":
                await store.release(self._claimed[task_id])
            case "get":
                return describe(await store.get(task_id))
            case "result":
                return to_data(await store.result(task_id, timeout=None))
            case "tasks":
                return [task.id for task in await store.tasks(queue, **given(command, group="group"))]
            case "cancel" | "run_now" | "delete_task" as call:
                await getattr(store, call)(task_id)
            case "act":
                filters = given(command, states="state", group="group", all="all")
                return await store.act(command["action"], queue, **filters)
            case "queue":
                found = await store.queue(queue)
                return {"paused": found.paused, "max_concurrency": found.settings["max_concurrency"] or 0}
            case "create_workflow":
                parts = [steps(queue, node) for node in command["steps"]]
                return await store.create_workflow(
                    *parts, **given(command, exist_ok="exist_ok", group="group", labels="labels")
                )
            case "child_results":
                return await TypedQueue(queue, kind=command.get("kind", "")).child_results(store, task_id)
            case "workflows":
                fields = "id", "state", "failed_step", "status", "failing_step"
                workflows = await store.workflows(
                    **given(command, states="state", statuses="status", group="group", labels="labels")
                )
                return [{field: getattr(one, field) for field in fields} for one in workflows]
            case "workflow_status":
                workflow = await store.workflow(task_id)
                return [workflow.status, workflow.failing_step, workflow.failing_error]
            case "cancel_workflow":
                return await store.cancel_workflow(task_id)
            case "children":
                return [[task.id, task.result] for task in await store.children(task_id)]
            case "workflow":
                workflow = await store.workflow(task_id)
                return [workflow.id, workflow.state, len(workflow.steps)]
            case "act_on_workflow":
                return await store.act_on_workflow(
                    command["action"], task_id, **given(command, force="force")
                )
            case "set_group_rate":
                await store.set_queue(
                    queue, group_rate_limit=1, group_rate_period=command["every_ms"] / 1_000
                )
            case "set_group":
                limits = given(
                    command,
                    max_concurrency="max_concurrency",
                    rate_limit="rate_limit",
                    rate_period="every_ms",
                )
                return describe_group(await store.set_group(queue, command["group"], **limits))
            case "pause_group":
                duration = given(command, duration="delay_ms")
                return describe_group(await store.pause_group(queue, command["group"], **duration))
            case "resume_group":
                return describe_group(await store.resume_group(queue, command["group"]))
            case "groups":
                groups = await store.groups(queue, overridden=command.get("overridden", False))
                return [describe_group(group) for group in groups]
            case "set_queue":
                await store.set_queue(queue, max_concurrency=command["max_concurrency"])
            case "copy_settings":
                settings = (await store.queue(queue)).settings
                settings["rate_limit"] = command["rate_limit"]
                await store.set_queue(command["to"], **settings)
            case "stats":
                return await store.stats(queue)
            case "queues":
                return [one.name for one in await store.queues()]
            case "namespaces":
                listed = await store.namespaces()
                return [{"namespace": one.name, "memory_bytes": one.memory.used_bytes} for one in listed]
            case "pause" | "resume" | "delete_queue" as call:
                await getattr(store, call)(queue)
            case "set_schedule":
                every = command["every_ms"] / 1_000
                await store.set_schedule(name, queue, from_data(command["payload"]), every=every)
            case "schedule" | "pause_schedule" | "resume_schedule" as call:
                schedule = await getattr(store, call)(name)
                return {
                    "queue": schedule.queue,
                    "every_ms": schedule.every * 1_000,
                    "paused": schedule.paused,
                }
            case "schedules":
                return [one.name for one in await store.schedules()]
            case "run_schedule":
                return {"id": (await store.run_schedule(name)).id}
            case "delete_schedule":
                await store.delete_schedule(name)
            case "record":
                record = await store.record(key)
                return record and {"value": json.dumps(record.json), "revision": str(record.revision)}
            case "records":
                return [one.key for one in await store.records(command["prefix"])]
            case "put":
                return str(await store.put(key, json.loads(command["value"]), **given(command, ttl="ttl_ms")))
            case "delete":
                await store.delete(key)
            case "add":
                return str(await store.add(key, int(command["by"])))
            case "write" | "commit" as call:
                write = store.write if call == "commit" else store.try_write
                written = await write(
                    Put(key, json.loads(command["value"])),
                    Create(queue, NewTask(from_data(command["payload"]))),
                    when=[Unchanged(key, int(command["revision"]))] if "revision" in command else [],
                )
                return {"done": written.done}
            case "lock":
                return await self._lock(key, lease)
            case "unlock":
                lock, monitor = self._locks.pop(key)
                monitor.cancel()
                await lock.__aexit__(None, None, None)
            case "watch":
                async for records in store.watch(command["prefix"]):
                    emit("records", records={one.key: json.dumps(one.json) for one in records.values()})
            case "abort":
                self._running[command["target"]].cancel()
            case "work" | "run_all":
                await self._work(command)
            case "health":
                return {"healthy": self._worker is not None and self._worker.is_healthy}
            case "finish":
                self._finished[task_id].set()
            case call:
                raise ValueError(f"unknown call {call}")
        return None

    async def _lock(self, key: str, lease: float) -> object:
        lock = await self._store.lock(key, lease=lease).__aenter__()

        async def monitor() -> None:
            while not lock.is_lost:  # noqa: ASYNC110  The client has no event for this.
                await asyncio.sleep(0.02)
            emit("lost", key=key)

        self._locks[key] = lock, asyncio.create_task(monitor())
        return {"token": str(lock.lease.token)}

    async def _work(self, command: Command) -> None:
        lease, grace = command["lease_ms"] / 1_000, command["grace_ms"] / 1_000
        self._worker = worker = Worker(
            self._store, concurrency=command["concurrency"], lease=lease, grace=grace
        )

        async def handle(kind: str | None, task: Task) -> object:
            # Payloads are untyped, so a handler validates its own.
            if command.get("typed") and not isinstance(task.payload["n"], int):
                raise TypeError("n must be an integer")
            script = command["scripts"][task.kind if kind is None else kind]
            emit("started", **describe(task))
            task.progress = script.get("progress", task.progress)
            await self._wait(task, script)
            return end(task, script)

        for queue in command.get("queues", [command["queue"]]):
            for kind in command["scripts"] if command.get("by_kind") else [None]:
                worker.handler(queue, kind=kind)(partial(handle, kind))
        if isinstance(self._store, AsyncRecordingStore):
            await run_all_async(worker, self._store)
            return
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, worker.stop)
        await worker.serve()

    async def _wait(self, task: Task, script: Command) -> None:
        finished = self._finished[task.id]
        try:
            await asyncio.sleep(script.get("sleep_ms", 0) / 1_000)
            time.sleep(script.get("block_ms", 0) / 1_000)  # noqa: ASYNC251
            if script.get("hold") == "cancellable":
                await finished.wait()
        except asyncio.CancelledError:
            emit("cancelled", id=task.id, timeout=task.timed_out)
            raise
        while script.get("hold") == "stubborn" and not finished.is_set():
            with suppress(asyncio.CancelledError):
                await finished.wait()


def end(task: Task, script: Command) -> object:
    """End a handler as its script says."""
    message, delay = script.get("message", ""), script.get("delay_ms", 0) / 1_000
    errors = {
        "fail": RuntimeError(message),
        "panic": SystemExit(message),
        "retry": Failure(message, retry_after=delay),
        "discard": Failure(message, discard=True),
        "release": Release(delay, pause_group=script.get("pause_group", False)),
    }
    then = script.get("then", "echo")
    if then in errors:
        raise errors[then]
    return str(task.lease_token) if then == "token" else task.payload


if __name__ == "__main__":
    asyncio.run(Driver().run())
