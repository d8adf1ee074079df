"""Celery on a store with the rules of docs/celery.md."""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

import pytest
from celery import Celery, chain, chord
from conftest import PATIENCE
from kombu import Connection, Exchange, Queue
from rbac import Guarded, of_page
from shop import Shop

from taskstore import NotAllowedError, Store
from taskstore.celery import bindings

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from conftest import Member


@pytest.fixture(scope="module")
def guarded(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Guarded]:
    member = Guarded(tmp_path_factory.mktemp("rules"), of_page("celery.md", "celery-worker"))
    yield member
    member.kill()


def url(guarded: Guarded, name: str) -> str:
    return f"taskstore+http://{guarded.endpoint}?token_file={guarded.token_file(name)}"


def test_an_app_needs_no_other_rights(guarded: Guarded, member: Member, tmp_path: Path) -> None:
    settings = dict.fromkeys(("broker_url", "result_backend"), url(guarded, "celery-worker"))
    with closing(Shop(tmp_path, settings, member.endpoint)) as shop:
        worker = shop.worker("-E")
        with Celery(broker=url(guarded, "cron")) as cron:
            sent = cron.send_task("shop.add", (1, 2))
        with Celery(broker=url(guarded, "web"), backend=url(guarded, "web")) as web:
            assert web.AsyncResult(sent.id).get(timeout=PATIENCE) == 3
            add = web.signature("shop.add", args=(1,))
            assert chain(add.clone((2,)), add.clone()).apply_async().get(timeout=PATIENCE) == 4
            whole = chord([add.clone((2,)), add.clone((3,))], web.signature("shop.total"), app=web)
            assert whole.apply_async().get(timeout=PATIENCE) == 7
            retried = web.send_task("shop.third_time")
            assert retried.get(timeout=PATIENCE) == retried.id
            web.backend.client.close()
        assert shop.app.control.ping(timeout=PATIENCE, limit=1)
        worker.terminate()
        assert worker.wait(PATIENCE) == 0
    assert "NOT_ALLOWED" not in (tmp_path / "0.log").read_text()


def test_a_missing_right_or_token_is_named(guarded: Guarded) -> None:
    with Connection(url(guarded, "cron")) as connection:
        with pytest.raises(NotAllowedError, match="lacks the right Create on queue other"):
            connection.Producer().publish("no", routing_key="other")
        with pytest.raises(NotAllowedError, match="lacks the right Read"):
            Queue("celery", Exchange("news", type="fanout"))(connection).declare()
    with Connection(url(guarded, "nobody")) as connection:
        with pytest.raises(NotAllowedError, match="TOKEN_MISSING"):
            connection.connect()


def test_a_worker_empties_an_expired_mailbox(guarded: Guarded, monkeypatch: pytest.MonkeyPatch) -> None:
    exchange = Exchange("mailboxes", type="fanout")
    with Connection(url(guarded, "celery-worker")) as connection:
        Queue("mailbox", exchange, expires=10)(connection).declare()
        connection.Producer(exchange=exchange).publish("first")
        monkeypatch.setattr(bindings.Binding, "is_over", True)
        connection.Producer(exchange=exchange).publish("second")
    with Store(guarded.endpoint, token_file=guarded.token_file("celery-worker")) as store:
        stats = store.stats("mailbox")
    assert (stats["created_total"], stats["available"], stats["running"]) == (1, 0, 0)
