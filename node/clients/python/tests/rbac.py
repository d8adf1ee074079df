"""Stores with access rules. Each caller's token is in a file named after it."""

import re
from pathlib import Path
from textwrap import dedent

from conftest import Member

DOCS = Path(__file__).parents[4] / "docs"


class RbacMember(Member):
    """`taskstore dev --access`, with rules in YAML or JSON. Tokens stand in for ServiceAccounts."""

    def __init__(self, directory: Path, rules: str) -> None:
        rules = rules.replace("serviceAccount", "token")
        self._tokens = directory / "tokens"
        self._tokens.mkdir()
        for name in re.findall(r'token"?: "?([\w-]+)', rules):
            self.token_file(name).write_text(name * 16)
        file = directory / "access.yaml"
        file.write_text(f"tokensSecretName: tokens\nrules:\n  {rules}")
        super().__init__(directory / "member", "--access", str(file))

    def token_file(self, name: str) -> Path:
        return self._tokens / name


def rules_from_docs(page: str, caller: str) -> str:
    """Return the block of access rules in a manual page that mentions this caller."""
    blocks = re.findall(r"^    rules:\n((?:      .*\n)+)", (DOCS / page).read_text(), re.MULTILINE)
    (block,) = (block for block in blocks if f": {caller}}}" in block)
    return dedent(block).replace("\n", "\n  ")
