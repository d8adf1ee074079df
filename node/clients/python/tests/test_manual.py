"""The manual's examples are well typed, and its install command works."""

import os
import re
import shutil
import socket
import subprocess
import sys
from http.client import HTTPConnection
from pathlib import Path

from conftest import PACKAGE, TIMEOUT, Member

MANUAL = "".join((PACKAGE.parents[2] / "docs" / page).read_text() for page in ("python.md", "workflows.md"))
# Strict mypy reports an ignore that is not needed.
MISTAKES = """
from receipts import receipts, worker
from taskstore import Store, Task

def wrong(task: Task[str]) -> None: ...

worker.handler(receipts)(wrong)  # type: ignore[arg-type]
receipts.create(Store(), "7")  # type: ignore[call-overload]
"""


def test_examples_are_well_typed(tmp_path: Path) -> None:
    examples = re.findall(r"```python file (\S+)\n(.*?)```", MANUAL, re.DOTALL)
    assert len(examples) == MANUAL.count("```python")
    for name, text in [*examples, ("mistakes.py", MISTAKES)]:
        (tmp_path / name).write_text(text)
    mypy = [sys.executable, "-m", "mypy", f"--cache-dir={os.devnull}", str(tmp_path)]
    subprocess.run(mypy, cwd=PACKAGE, check=True)


def write_examples(directory: Path) -> None:
    for name, text in re.findall(r"```python file (\S+)\n(.*?)```", MANUAL, re.DOTALL):
        (directory / name).write_text(text)


def test_workflow_example_passes_its_test(tmp_path: Path) -> None:
    write_examples(tmp_path)
    subprocess.run([sys.executable, "test_shop.py"], cwd=tmp_path, check=True)


def test_fastapi_example_runs_on_uvloop(tmp_path: Path, member: Member, namespace: str) -> None:
    write_examples(tmp_path)
    environment = {**os.environ, "TASKSTORE_ENDPOINTS": member.endpoint, "TASKSTORE_NAMESPACE": namespace}
    with socket.create_server(("127.0.0.1", 0)) as listener:
        uvicorn = [sys.executable, "-m", "uvicorn", "api:app", "--loop=uvloop", f"--fd={listener.fileno()}"]
        with subprocess.Popen(uvicorn, cwd=tmp_path, env=environment, pass_fds=[listener.fileno()]) as server:
            connection = HTTPConnection(*listener.getsockname(), timeout=TIMEOUT)
            try:
                connection.request("POST", "/exports/orders")
                assert connection.getresponse().read() == b'"exported orders"'
            finally:
                connection.close()
                server.terminate()


def test_package_installs_from_git(tmp_path: Path) -> None:
    repository, target = tmp_path / "repository", tmp_path / "installed"
    shutil.copytree(PACKAGE, repository / "node/clients/python", ignore=shutil.ignore_patterns(".*", "tests"))
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]
    for command in "init -q -b main", "add .", "commit -q -m test":
        subprocess.run([*git, *command.split()], cwd=repository, check=True)
    [documented] = re.findall(r'pip install "(git\+.*?)"', MANUAL)
    url = documented.replace("URL@COMMIT", f"{repository.as_uri()}@main")
    options = ["--no-index", "--no-build-isolation", "--no-compile", f"--target={target}"]
    subprocess.run([sys.executable, "-m", "pip", "install", *options, url], check=True)
    subprocess.run([sys.executable, "-ESc", "import taskstore.testing"], cwd=target, check=True)
    assert list(target.glob("*.dist-info/licenses/LICENSE"))
