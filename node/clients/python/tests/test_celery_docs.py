"""Runs the commands of docs/celery.md as a reader does, but on free ports."""

import os
import re
import subprocess
import sys
from pathlib import Path

from conftest import Member
from shop import kill

PAGE = Path(__file__).parents[4] / "docs" / "celery.md"
BLOCK = re.compile(r"^```(?P<words>.*)\n(?P<text>(?:.*\n)*?)```$", re.MULTILINE)
SECONDS_MAX = 300


def test_celery_docs_examples_run(tmp_path: Path, member: Member) -> None:
    commands = ["set -eu -o pipefail"]
    for block in BLOCK.finditer(PAGE.read_text()):
        text = block["text"].replace("localhost:7400", f"{member.endpoint}/page")
        # The worker of a busy machine may take longer to start than a reader waits.
        text = text.replace("timeout=30", f"timeout={SECONDS_MAX / 2}")
        match block["words"].split():
            case ["python", "file", name]:
                (tmp_path / name).write_text(text)
            case ["sh", "python"]:
                # The store runs already.
                commands += [line for line in text.splitlines() if not line.startswith("taskstore dev")]
    assert len(commands) > 3
    tools = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    variables = {"PATH": tools, "PYTHONPATH": os.pathsep.join(sys.path), "PYTHONWARNINGS": "ignore"}
    output, errors = tmp_path / "output", tmp_path / "errors"
    with output.open("wb") as auth_header, errors.open("wb") as told:
        page = subprocess.Popen(
            ["bash", "-xc", "\n".join(commands)],
            env=os.environ | variables,
            cwd=tmp_path,
            stdin=subprocess.DEVNULL,
            stdout=auth_header,
            stderr=told,
            start_new_session=True,
        )
    try:
        code = page.wait(SECONDS_MAX)
    finally:
        kill(page)
    assert code == 0, output.read_text() + errors.read_text() + (tmp_path / "worker.log").read_text()
    assert output.read_text().startswith("3\n")
    assert "pong" in output.read_text()
