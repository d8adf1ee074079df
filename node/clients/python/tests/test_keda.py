"""KEDA's scaler `metrics-api`, with the manifest of docs/queues.md: the same request, without KEDA."""

import json
import re
import urllib.error
import urllib.request
from pathlib import Path

import pytest
from conftest import Member
from rbac import RbacMember

from taskstore import Store

PAGE = Path(__file__).parents[4] / "docs/queues.md"
TRIGGER = re.compile(r"url: https://\S+?(/v1/\S+)\n\s+valueLocation: (\w+)")


def test_keda_reads_the_backlog(member: Member, store: Store, namespace: str) -> None:
    triggers = TRIGGER.findall(PAGE.read_text())
    assert [place for _, place in triggers] == ["startable", "running"]

    def asked() -> list[float]:
        values = []
        for path, place in triggers:
            url = f"http://{member.endpoint}{path.replace('/default/', f'/{namespace}/')}"
            with urllib.request.urlopen(urllib.request.Request(url), timeout=10) as response:
                assert response.status == 200
                # KEDA accepts a number, and a text only if it is a quantity of Kubernetes.
                value = json.loads(response.read())[place]
                assert type(value) is int
                values.append(value)
        return values

    assert asked() == [0, 0], "without tasks, and before the first one, all workers may end"
    store.create_many("mail", range(5))
    store.claim("mail", max_tasks=2)
    assert asked() == [3, 2]


def test_keda_authenticates_with_a_token_that_may_only_monitor(tmp_path: Path) -> None:
    rbac_member = RbacMember(tmp_path, "- {to: [{token: keda}], may: [Monitor]}")
    try:
        for path, place in TRIGGER.findall(PAGE.read_text()):
            request = urllib.request.Request(f"http://{rbac_member.endpoint}{path}")
            with pytest.raises(urllib.error.HTTPError, match="401") as rejected:
                urllib.request.urlopen(request)  # noqa: S310
            rejected.value.close()
            request.add_header("Authorization", f"Bearer {rbac_member.token_file('keda').read_text()}")
            with urllib.request.urlopen(request) as response:  # noqa: S310
                assert json.load(response)[place] == 0
    finally:
        rbac_member.kill()
