"""The manual's examples are well typed, and its install command works."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from conftest import PACKAGE

MANUAL = (PACKAGE.parents[2] / "docs/python.md").read_text()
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
