"""Checks that an installed client can tell which tasks of a half-rejected batch exist.

Arguments: the `taskstore` binary and two reserved ports. It writes to the current directory.
"""

import subprocess
import sys
from pathlib import Path

from taskstore import BatchError, Created, Store

TASKS = 12
"""Of nearly 1 MiB each, so the quota rejects all tasks of the last request."""


def created_ids(store: Store) -> list[str]:
    """Return the ids that the batch's error reports as created."""
    try:
        store.create_many("q", [bytes(1_000_000)] * TASKS)
    except BatchError as error:
        return [result.id for result in error.results if isinstance(result, Created)]
    sys.exit("the quota rejected nothing")


def main(binary: str, port: str, health_port: str) -> None:
    """Run the check against a new member."""
    Path("quotas.yaml").write_text("[{namespaces: [default], storage: 4Mi}]")
    command = [binary, "dev", "--quotas=quotas.yaml", f"--client-port={port}", f"--health-port={health_port}"]
    with subprocess.Popen(command) as member:  # noqa: S603
        try:
            with Store(f"127.0.0.1:{port}", namespace="default") as store:
                ids = created_ids(store)
                assert ids
                assert ids == [task.id for task in store.tasks("q")]
        finally:
            member.kill()


if __name__ == "__main__":
    main(*sys.argv[1:])
