"""Delays between the attempts of a request."""

import pytest

from taskstore.errors import error_for
from taskstore.transport.retry import Backoff, RequestFailure, RetryDecision


@pytest.mark.parametrize(
    ("reason", "size", "seconds"),
    [("QUOTA", 100, 0.5), ("QUOTA", 1 << 20, 4), ("QUOTA", 8 << 20, 4), ("OUTCOME_UNKNOWN", 1 << 20, 0.5)],
)
def test_large_requests_back_off_longer_under_overload(reason: str, size: int, seconds: float) -> None:
    backoff, failure = Backoff(3), RequestFailure(error_for(reason, ""), RetryDecision.RETRY)
    assert max(backoff.after(failure, size) for _ in range(30)) == pytest.approx(seconds, rel=0.5)
