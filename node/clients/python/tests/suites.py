"""Runs third-party test suites, taken from the source distributions of the installed packages."""

import os
import subprocess
import sys
import tarfile
from collections.abc import Mapping
from importlib.metadata import version
from pathlib import Path


def source(package: str, directory: Path) -> Path:
    """Fetch the source of an installed package."""
    wanted = f"{package}=={version(package)}"
    words = [
        "pip",
        "download",
        "--quiet",
        "--no-deps",
        "--no-binary",
        package,
        "--dest",
        str(directory),
        wanted,
    ]
    subprocess.run([sys.executable, "-m", *words], check=True, timeout=600)
    (archive,) = directory.glob("*.tar.gz")
    with tarfile.open(archive) as files:
        files.extractall(directory, filter="data")
    return directory / archive.name.removesuffix(".tar.gz")


def run(directory: Path, variables: Mapping[str, str], *words: str) -> None:
    """Run a suite with the libraries of this process.

    These suites are timing-dependent, so a failed test is retried.
    """
    options = (
        "-q",
        "-ra",
        "--reruns=2",
        "-pno:cacheprovider",
        "-pno:xdist",
        "-oaddopts=",
        "-ofilterwarnings=",
    )
    done = subprocess.run(
        [sys.executable, "-m", "pytest", *options, *words],
        env={**os.environ, "PYTHONPATH": os.pathsep.join(["", *sys.path]), **variables},
        cwd=directory,
        capture_output=True,
        text=True,
        check=False,
    )
    sys.stdout.write(done.stdout)
    assert done.returncode == 0, done.stderr


def but(left_out: Mapping[str, str]) -> str:
    """Return a pytest `-k` expression that excludes these tests."""
    return " and ".join(f"not ({name})" for name in left_out)
