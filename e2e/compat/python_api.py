"""Print the breaking changes between two versions of the Python package, and fail if there are any."""

import sys

import griffe

PUBLIC = {"taskstore", "taskstore.v1", "taskstore.celery", "taskstore.django", "taskstore.testing"}
# The default weight of None means 1.
EQUIVALENT = {("handler", griffe.BreakageKind.PARAMETER_CHANGED_DEFAULT)}
# Parameters with a second name have a default that means "not given", and the earlier default then applies.
RENAMED = {"abandonments", "attempts_max", "drop", "run_max", "start_by", "tasks_max"}


def hide_private_modules(module: griffe.Module) -> None:
    """Leave only what the public modules export, wherever it is defined."""
    for inner in module.modules.values():
        if not inner.is_alias:
            inner.public = inner.path in PUBLIC
            hide_private_modules(inner)


def is_break(found: griffe.Breakage) -> bool:
    """Tell whether a user's program can notice the change."""
    # Base classes are private, and griffe compares inherited members too.
    if found.kind is griffe.BreakageKind.CLASS_REMOVED_BASE:
        return False
    # Users name what these packages export. Only Celery and Django call its members.
    if found.obj.path.startswith(("taskstore.celery.", "taskstore.django.")):
        return found.obj.path.rpartition(".")[0] in PUBLIC
    if found.kind is griffe.BreakageKind.PARAMETER_CHANGED_DEFAULT and found.old_value.name in RENAMED:
        return False
    # No caller sees the name of `**options`.
    if found.kind is griffe.BreakageKind.PARAMETER_REMOVED and isinstance(found.obj, griffe.Function):
        kinds = {parameter.kind for parameter in found.obj.parameters}
        return not (
            found.old_value.kind is griffe.ParameterKind.var_keyword and found.old_value.kind in kinds
        )
    return (found.obj.name, found.kind) not in EQUIVALENT


def main() -> None:
    """Take the old and the new source directory as arguments."""
    old, new = (griffe.load("taskstore", search_paths=[path], resolve_aliases=True) for path in sys.argv[1:])
    assert isinstance(old, griffe.Module)
    assert isinstance(new, griffe.Module)
    hide_private_modules(old)
    breaks = filter(is_break, griffe.find_breaking_changes(old, new))
    sys.exit("\n".join(found.explain() for found in breaks) or None)


if __name__ == "__main__":
    main()
