"""Programs that were written against earlier releases."""

from __future__ import annotations

import pickle
from typing import TYPE_CHECKING

import pytest
from conftest import Member

from taskstore import BatchError, Store, StoreFullError

if TYPE_CHECKING:
    from pathlib import Path


def test_a_batch_in_a_full_store_raises_the_error_of_either_release(tmp_path: Path) -> None:
    quotas = tmp_path / "quotas.yaml"
    quotas.write_text("[{namespaces: [default], storage: 1Mi}]")
    member, large = Member(tmp_path / "member", "--quotas", str(quotas)), bytes(1 << 20)
    try:
        with Store(member.endpoint) as store:
            with pytest.raises(StoreFullError) as full:
                store.create_many("q", [large, large])
            with pytest.raises(BatchError) as batch:
                store.create_many("q", [large, large])
            # Only the last request has the small task.
            with pytest.raises(BatchError) as partial:
                store.create_many("q", [large] * 6 + [b"small"])
    finally:
        member.kill()
    assert (full.value.reason, full.value.facts["cause"]) == ("QUEUE_FULL", "quota")
    copy = pickle.loads(pickle.dumps(batch.value))  # noqa: S301
    assert [error.reason for error in copy.errors] == ["QUEUE_FULL"] * 2
    assert len(partial.value.errors) == 6
    assert not isinstance(partial.value, StoreFullError)
