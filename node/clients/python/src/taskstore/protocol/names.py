"""The earlier names of options and attributes, and errors in the names that the caller used."""

from __future__ import annotations

import functools
import re
from dataclasses import fields
from datetime import datetime, timezone
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from taskstore.v1 import EARLIER_NAMES, OPTION_NAMES

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from typing_extensions import deprecated

T = TypeVar("T")

if TYPE_CHECKING:

    class Deprecated(Generic[T]):
        """Marks a dataclass field as deprecated, which type checkers support only for a descriptor."""

        @deprecated("this attribute has a new name, which its docstring gives")
        def __get__(self, instance: object, owner: type | None = None) -> T: ...
        def __set__(self, instance: object, value: T) -> None: ...

    DEPRECATED: Any
    """The default of such a field. Without one, mypy ignores the descriptor."""

_STANDARD_NAMES = {earlier: name for name, earlier in EARLIER_NAMES.items()}
_TIMESTAMPS = {"not_before_ms", "start_by_ms"}


def earlier_name(name: str) -> str:
    """Return the one name that all names of an option share."""
    return EARLIER_NAMES.get(name, name)


def to_earlier_names(options: Mapping[str, Any]) -> dict[str, Any]:
    """Rename options. Raise `TypeError` if one is given under two names."""
    renamed = {EARLIER_NAMES.get(name, name): value for name, value in options.items()}
    if len(renamed) < len(options):
        earlier = [earlier_name(name) for name in options]
        raise given_twice(*(name for name in options if earlier.count(earlier_name(name)) > 1))
    return renamed


def to_standard_names(options: Mapping[str, Any]) -> dict[str, Any]:
    """Rename the settings of a response."""
    return {_STANDARD_NAMES.get(name, name): value for name, value in options.items()}


def with_defaults(defaults: Mapping[str, Any], options: Mapping[str, Any]) -> dict[str, Any]:
    """Merge options into defaults, whichever names each of them uses."""
    given = set(map(earlier_name, options))
    return {name: value for name, value in defaults.items() if earlier_name(name) not in given} | dict(
        options
    )


def either(default: T, **names: T | None) -> T:
    """Return the value of a parameter that has two names."""
    given = [value for value in names.values() if value is not None]
    if len(given) > 1:
        raise given_twice(*names)
    return given[0] if given else default


def given_twice(*names: str) -> TypeError:
    """Return the error for several names of one option."""
    return TypeError(f"give only one of {' and '.join(names)}")


def with_standard_names(cls: type[T]) -> type[T]:
    """Give each renamed field of a dataclass a property and a constructor argument with its standard name."""
    stored = [field.name for field in fields(cls)]  # type: ignore[arg-type]
    aliases = {_STANDARD_NAMES[name]: name for name in stored if name in _STANDARD_NAMES}
    for name, earlier in aliases.items():
        setattr(cls, name, _alias(earlier))
    init = cls.__init__

    @functools.wraps(init)
    def init_with_aliases(self: T, **given: Any) -> None:
        # `dataclasses.replace` passes every stored field, besides the ones to change.
        is_replace = len(given) > len(stored)
        for name, earlier in aliases.items():
            if name in given:
                if earlier in given and not is_replace:
                    raise given_twice(name, earlier)
                given[earlier] = given.pop(name)
        init(self, **given)

    cls.__init__ = init_with_aliases  # type: ignore[assignment, method-assign]
    return cls


def _alias(name: str) -> property:
    return property(attrgetter(name), lambda self, value: setattr(self, name, value))


def in_option_terms(detail: str) -> str:
    """Reword the store's message about a field with the names of options, and with durations in seconds."""
    path, _, bound = detail.partition(" ")
    field = path.rpartition(".")[2]
    if field not in OPTION_NAMES:
        return detail
    if "_ms" in field and bound.startswith("must") and "Unix time" not in bound:
        convert = _as_time if field in _TIMESTAMPS else _as_seconds
        bound = re.sub(r"\b([1-9]\d*)\b(?: ms)?", lambda number: convert(int(number[1])), bound)
    reworded = re.sub(r"\w+", lambda word: OPTION_NAMES.get(word[0], word[0]), f"{path} {bound}")
    return f"{reworded} (API field {field})"


def _as_seconds(ms: int) -> str:
    return f"{ms / 1_000:.15g} s"


def _as_time(ms: int) -> str:
    is_time = 1e11 <= ms < 1e14  # noqa: PLR2004
    return datetime.fromtimestamp(ms // 1_000, timezone.utc).isoformat() if is_time else str(ms)


def in_given_names(detail: str, given: Iterable[str]) -> str:
    """Reword a result of `in_option_terms` for a caller who has used other names, such as earlier ones."""
    message, marker, field = detail.rpartition(" (API field ")
    if not marker:
        return detail
    names = {_STANDARD_NAMES.get(earlier_name(name), name): name for name in given}
    return re.sub(r"\w+", lambda word: names.get(word[0], word[0]), message) + marker + field
