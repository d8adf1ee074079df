"""Client and worker for TaskStore.

```python
from taskstore import Store, Task, Worker

store = Store()
worker = Worker(store)

@worker.handler("mail")
def send(task: Task) -> str:
    return f"sent to {task.payload['to']}"

if __name__ == "__main__":
    store.create("mail", {"to": "ada@example.com"})
    worker.run()
```
"""

from .client.groups import Group, GroupSettings
from .client.locks import AsyncLock, Lock
from .client.namespaces import ListedNamespace, NamespaceUsage
from .client.queues import ListedQueue, Queue, QueueSettings, QueueStats
from .client.records import (
    Acquire,
    Add,
    Change,
    Create,
    Delete,
    Lease,
    Position,
    Put,
    Record,
    Settle,
    Unchanged,
    Written,
)
from .client.schedules import Schedule
from .client.store import AsyncStore, Store
from .client.tasks import CheckedLeases
from .client.typed_queue import TypedQueue
from .client.workflows import ListedWorkflow, Steps, Workflow, chain, step
from .errors import (
    ApiVersionError,
    BatchError,
    ConflictError,
    DuplicateError,
    LeaseLostError,
    NotAllowedError,
    OutcomeUnknownError,
    ScheduleNotFoundError,
    StoreError,
    StoreFullError,
    TaskFailedError,
    TaskNotFoundError,
    UnavailableError,
)
from .task import Complete, Created, FailedAttempt, Failure, NewTask, Release, ScheduleOptions, Task
from .worker import Worker

__all__ = [
    "Acquire",
    "Add",
    "ApiVersionError",
    "AsyncLock",
    "AsyncStore",
    "BatchError",
    "Change",
    "CheckedLeases",
    "Complete",
    "ConflictError",
    "Create",
    "Created",
    "Delete",
    "DuplicateError",
    "FailedAttempt",
    "Failure",
    "Group",
    "GroupSettings",
    "Lease",
    "LeaseLostError",
    "ListedNamespace",
    "ListedQueue",
    "ListedWorkflow",
    "Lock",
    "NamespaceUsage",
    "NewTask",
    "NotAllowedError",
    "OutcomeUnknownError",
    "Position",
    "Put",
    "Queue",
    "QueueSettings",
    "QueueStats",
    "Record",
    "Release",
    "Schedule",
    "ScheduleNotFoundError",
    "ScheduleOptions",
    "Settle",
    "Steps",
    "Store",
    "StoreError",
    "StoreFullError",
    "Task",
    "TaskFailedError",
    "TaskNotFoundError",
    "TypedQueue",
    "UnavailableError",
    "Unchanged",
    "Worker",
    "Workflow",
    "Written",
    "chain",
    "step",
]
