"""Checks the names that programs import."""

import inspect
import re
import sys
from annotationlib import Format, get_annotations
from collections.abc import Iterator
from typing import get_args, get_type_hints

import taskstore


def returned_names(cls: type) -> Iterator[str]:
    """Yield the names in the annotations of a class's public fields and return values."""
    for base in cls.__mro__:
        if not base.__module__.startswith("taskstore."):
            continue
        # `Store.lock` returns a type parameter.
        for generic in vars(base).get("__orig_bases__", ()):
            yield from (argument.__name__ for argument in get_args(generic))
        annotations = dict(get_annotations(base, format=Format.STRING))
        for name, member in vars(base).items():
            function = getattr(member, "fget", None) or getattr(member, "func", member)
            if callable(function := inspect.unwrap(function)):
                annotations[name] = get_annotations(function, format=Format.STRING).get("return")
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


def test_annotations_resolve_at_run_time() -> None:
    """Tools such as pydoc, pydantic and FastAPI evaluate them."""
    for exported in (getattr(taskstore, name) for name in taskstore.__all__):
        get_type_hints(exported)
        for _, method in inspect.getmembers(exported, callable):
            if inspect.isfunction(method := inspect.unwrap(method)):
                inspect.signature(method)
    assert get_type_hints(taskstore.Queue)["settings"] is taskstore.QueueSettings
