"""The worker: sums the sales per customer, with one process per CPU."""

import csv
from collections import Counter

from taskstore import Failure, Task, Worker

worker = Worker(processes=True)


@worker.handler("reports")
def add_up(task: Task) -> dict[str, int]:
    """Return the sales per customer. A malformed file is dead-lettered, since a retry would fail too."""
    sales: Counter[str] = Counter()
    for number, row in enumerate(csv.DictReader(task.payload["csv"].splitlines()), start=2):
        try:
            sales[row["customer"]] += int(row["amount"])
        except (KeyError, TypeError, ValueError) as error:
            message = f"line {number} has no customer and amount"
            raise Failure(message, discard=True) from error
    return dict(sales)


if __name__ == "__main__":
    worker.run()
