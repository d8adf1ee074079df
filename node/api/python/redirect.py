"""Build backend that builds node/clients/python. A symlink would not work in a Windows checkout."""

import os
from pathlib import Path

from flit_core.buildapi import *  # noqa: F403

os.chdir(Path(__file__).resolve().parents[2] / "clients" / "python")
