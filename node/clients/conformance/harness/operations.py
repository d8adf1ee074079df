"""Names each request by its operation in the OpenAPI document, whichever protocol or route carries it."""

import re
from functools import cache
from typing import Any

EQUIVALENTS = {
    "acquire_record": "write",
    "changes_by_post": "changes",
    "claim_of_queues": "claim",
    "delete_record": "write",
    "extend_of_key": "extend",
    "get_by_query": "get",
    "get_record": "get_records",
    "get_workflow_by_query": "get_workflow",
    "put_record": "write",
    "release_record": "release",
    "write_batch": "write",
}
"""Routes that are another form of an operation."""

SETTLE_ACTIONS = {1: "complete", 2: "fail", 3: "release", 4: "extend"}
"""The fields of the `Settle` message."""


def of_route(openapi: Any, method: str, target: str) -> str:
    """Return the operation of an HTTP request."""
    path = target.partition("?")[0]
    # `tasks/{id}` also matches `tasks/7:run`, so the longest template goes first.
    for template in sorted(openapi["paths"], key=len, reverse=True):
        operation = openapi["paths"][template].get(method.lower())
        if operation and _pattern(template).fullmatch(path):
            name: str = operation["operationId"]
            return EQUIVALENTS.get(name, name)
    return f"{method} {path}"


@cache
def _pattern(template: str) -> re.Pattern[str]:
    return re.compile(re.sub(r"\{\w+\}", "[^/]+", template))


def of_method(path: str) -> str:
    """Return the operation of a gRPC method, such as `/taskstore.v1.Queues/Pause`."""
    service, method = path.removeprefix("/taskstore.v1.").split("/")
    name = re.sub(r"\B([A-Z])", r"_\1", method).lower()
    if service == "Tasks" or name in {"write", "changes", "list_namespaces"} or "group" in name:
        return name
    is_plural = service == "Records" or name == "list"
    return f"{name}_{service.lower() if is_plural else service.lower().removesuffix('s')}"
