"""Checks the names that programs import."""

from __future__ import annotations

import importlib
import inspect
import re
import sys
from typing import TYPE_CHECKING, get_args

import pytest

import taskstore

if TYPE_CHECKING:
    from collections.abc import Iterator

ALIASES = {
    "store": "DEADLINE_SECONDS LOCK_SECONDS AsyncStore Store",
    "queues": "ListedQueue Queue QueueRules QueueStats QueueCalls",
    "schedules": "Schedule ScheduleCalls",
    "locks": "AsyncLock Lock REST_SECONDS",
    "watch": "WAIT_SECONDS Watch",
    "messages": "QueueRules QueueStats RecordFields ScheduleOptions TaskFields TaskOptions",
    "wire": "FailedAttempt Seconds",
    "settings": "Settings",
    "records": "LEASE_SECONDS Acquire Add Change Condition Create Delete Effect Lease Position Put Record "
    "RecordCalls Settle Unchanged Written",
}


@pytest.mark.parametrize(("module", "names"), ALIASES.items())
def test_earlier_module_paths_still_import(module: str, names: str) -> None:
    alias = importlib.import_module(f"taskstore.{module}")
    for name in names.split():
        found = getattr(alias, name)
        assert getattr(taskstore, name, found) is found


def returned_names(cls: type) -> Iterator[str]:
    """Yield the names in the annotations of a class's public fields and return values."""
    for base in cls.__mro__:
        if not base.__module__.startswith("taskstore."):
            continue
        # `Store.lock` returns a type parameter.
        for generic in vars(base).get("__orig_bases__", ()):
            yield from (argument.__name__ for argument in get_args(generic))
        annotations = dict(inspect.get_annotations(base))
        for name, member in vars(base).items():
            function = getattr(member, "fget", None) or getattr(member, "func", member)
            if callable(function := inspect.unwrap(function)):
                annotations[name] = inspect.get_annotations(function).get("return")
        for name, annotation in annotations.items():
            if not name.startswith("_") or name.endswith("__"):
                # A TypedDict wraps each annotation in a ForwardRef, whose text also names its owner.
                yield from re.findall(r"\w+", str(getattr(annotation, "__forward_arg__", annotation)))


def test_every_returned_type_is_exported() -> None:
    core = re.compile(r"taskstore\.(?!celery|django)")
    modules = [module for name, module in sys.modules.copy().items() if core.match(name)]
    classes = {
        name
        for module in modules
        for name, cls in inspect.getmembers(module, inspect.isclass)
        if cls.__module__ == module.__name__
    }
    exported = [getattr(taskstore, name) for name in taskstore.__all__]
    returned = {name for cls in filter(inspect.isclass, exported) for name in returned_names(cls)} & classes
    assert {"Created", "FailedAttempt", "Lock", "QueueStats"} <= returned
    assert returned - set(taskstore.__all__) == set()
