"""Celery with the access rules from docs/celery.md."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from celery import Celery, chain, chord
from conftest import TIMEOUT, Member
from kombu import Connection, Exchange, Queue
from rbac import RbacMember, rules_from_docs
from shop import Shop

from taskstore import NotAllowedError, Store
from taskstore.celery import bindings


@pytest.fixture(scope="module")
def rbac_member(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RbacMember]:
    member = RbacMember(tmp_path_factory.mktemp("rules"), rules_from_docs("celery.md", "celery-worker"))
    yield member
    member.kill()


def url(rbac_member: RbacMember, name: str) -> str:
    return f"taskstore+http://{rbac_member.endpoint}?token_file={rbac_member.token_file(name)}"


def test_documented_celery_permissions_are_sufficient(
    rbac_member: RbacMember, member: Member, tmp_path: Path
) -> None:
    settings = dict.fromkeys(("broker_url", "result_backend"), url(rbac_member, "celery-worker"))
    with closing(Shop(tmp_path, settings, member.endpoint)) as shop:
        worker = shop.worker("-E")
        with Celery(broker=url(rbac_member, "cron")) as cron:
            sent = cron.send_task("shop.add", (1, 2))
        with Celery(broker=url(rbac_member, "web"), backend=url(rbac_member, "web")) as web:
            assert web.AsyncResult(sent.id).get(timeout=TIMEOUT) == 3
            add = web.signature("shop.add", args=(1,))
            assert chain(add.clone((2,)), add.clone()).apply_async().get(timeout=TIMEOUT) == 4
            whole = chord([add.clone((2,)), add.clone((3,))], web.signature("shop.total"), app=web)
            assert whole.apply_async().get(timeout=TIMEOUT) == 7
            retried = web.send_task("shop.third_time")
            assert retried.get(timeout=TIMEOUT) == retried.id
            web.backend.client.close()
        assert shop.app.control.ping(timeout=TIMEOUT, limit=1)
        worker.terminate()
        assert worker.wait(TIMEOUT) == 0
    assert "NOT_ALLOWED" not in (tmp_path / "0.log").read_text()


def test_missing_permission_or_token_is_reported(rbac_member: RbacMember) -> None:
    with Connection(url(rbac_member, "cron")) as connection:
        with pytest.raises(NotAllowedError, match="lacks the Create permission on queue other"):
            connection.Producer().publish("no", routing_key="other")
        with pytest.raises(NotAllowedError, match="lacks the Read permission"):
            Queue("celery", Exchange("news", type="fanout"))(connection).declare()
    with Connection(url(rbac_member, "nobody")) as connection:
        with pytest.raises(NotAllowedError, match="TOKEN_MISSING"):
            connection.connect()


def test_worker_empties_an_expired_mailbox(rbac_member: RbacMember, monkeypatch: pytest.MonkeyPatch) -> None:
    exchange = Exchange("mailboxes", type="fanout")
    with Connection(url(rbac_member, "celery-worker")) as connection:
        Queue("mailbox", exchange, expires=10)(connection).declare()
        connection.Producer(exchange=exchange).publish("first")
        monkeypatch.setattr(bindings.Binding, "is_expired", True)
        connection.Producer(exchange=exchange).publish("second")
    with Store(rbac_member.endpoint, token_file=rbac_member.token_file("celery-worker")) as store:
        stats = store.stats("mailbox")
    assert (stats["created_total"], stats["available"], stats["running"]) == (1, 0, 0)
