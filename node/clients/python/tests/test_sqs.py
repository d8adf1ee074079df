"""SQS clients against a real store: boto3, and the moto and Kombu suites."""

import json
import time
from collections.abc import Iterator
from contextlib import nullcontext
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import boto3
import pytest
import suites
from botocore.exceptions import ClientError
from botocore.parsers import create_parser
from conftest import Member, until

from taskstore import Store, step

VARIABLES = {
    "AWS_ACCESS_KEY_ID": "any",
    "AWS_SECRET_ACCESS_KEY": "any",
    "AWS_DEFAULT_REGION": "us-east-1",
    "AWS_EC2_METADATA_DISABLED": "true",
}
MOTO = """
import boto3
import pytest

from moto import mock_aws

@pytest.fixture
def account_id():
    return "123456789012"

@pytest.fixture(autouse=True)
def empty_store():
    yield
    with mock_aws():
        client = boto3.client("sqs", region_name="us-east-1")
        for url in client.list_queues().get("QueueUrls", []):
            client.delete_queue(QueueUrl=url)
"""
"""moto asks itself for the account, and forgets everything after each test."""
MOTO_LEFT_OUT = {
    "test_create_queue_with_different_attributes_fail": "It takes `tru` for true",
    "test_create_queues_in_multiple_region": "A store is one region",
    "test_message_with_invalid_attributes": "It rejects a non-ASCII attribute name, which SQS accepts",
    "test_get_queue_with_prefix": "It expects port 5000",
    "test_send_messages_to_fifo_without_message_group_id": "SQS raises `InvalidParameterValue` for a batch",
    "test_create_queue_kms": "The store encrypts no messages",
    "policy and not redrive": "Rules of the store say who may do what, and no policy of a queue",
    "test_get_queue_attributes_template_response_validation": "The same",
    "permission": "The same",
    "test_message_retention_period": "It keeps messages for a second. SQS itself takes a minute and more",
    "test_create_fifo_queue and not queue_": "A queue reports a retention period only if it has one",
    "test_get_queue_attributes and not attributes_": "The same",
    "test_purge_queue_twice_raises_purge_in_progress": "A queue can be purged at any time",
    "visibility_on_old_message": "A worker that has lost a message to another one gets an error",
    "test_receive_messages_with_message_group_id and not requeue": "A group gives one message at a time",
}
KOMBU_LEFT_OUT = {
    "test_fanout": "It needs SNS",
    "test_ack_invalid_receipt": "It expects an error for a message that is deleted twice. SQS has none",
}


def client_of(member: Member, path: str = "", pair: tuple[str, str] = ("any", "any")) -> Any:
    return boto3.client(
        "sqs",
        endpoint_url=f"http://{member.endpoint}/{path}",
        region_name="us-east-1",
        aws_access_key_id=pair[0],
        aws_secret_access_key=pair[1],
    )


def create(client: Any, name: str, **attributes: str) -> str:
    if name.endswith(".fifo"):
        attributes = {"FifoQueue": "true", "ContentBasedDeduplication": "true", **attributes}
    return str(client.create_queue(QueueName=name, Attributes=attributes)["QueueUrl"])


def receive(client: Any, url: str, **options: Any) -> list[Any]:
    response = client.receive_message(QueueUrl=url, AttributeNames=["All"], **options)
    return list(response.get("Messages", []))


def arn_of(client: Any, url: str) -> str:
    response = client.get_queue_attributes(QueueUrl=url, AttributeNames=["QueueArn"])
    return str(response["Attributes"]["QueueArn"])


def create_source(client: Any, name: str, dead: str) -> str:
    policy = {"deadLetterTargetArn": arn_of(client, dead), "maxReceiveCount": 1}
    return create(client, name, RedrivePolicy=json.dumps(policy))


def dead_letter(client: Any, url: str, body: str) -> Any:
    """Send a message to a queue from `create_source`, and fail it. Return it as it was received."""
    client.send_message(QueueUrl=url, MessageBody=body, MessageGroupId="g")
    (message,) = receive(client, url, VisibilityTimeout=0)
    assert receive(client, url) == []
    return message


@pytest.fixture
def sqs(member: Member, namespace: str) -> Any:
    return client_of(member, namespace)


def test_messages_are_tasks(member: Member, store: Store, namespace: str) -> None:
    client = client_of(member, namespace)
    url = client.create_queue(QueueName="mail")["QueueUrl"]
    assert url == f"http://{member.endpoint}/{namespace}/mail"
    sent = client.send_message(QueueUrl=url, MessageBody='{"to": "ann"}')
    (task,) = store.claim("mail")
    assert (task.id, task.payload) == (sent["MessageId"], {"to": "ann"})
    store.complete(task)
    store.create("mail", {"to": "bob"})
    (message,) = client.receive_message(QueueUrl=url, WaitTimeSeconds=5)["Messages"]
    assert json.loads(message["Body"]) == {"to": "bob"}
    client.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
    stats: Any = store.stats("mail")
    assert (stats["completed"], stats["available"], stats["running"]) == (2, 0, 0)


def test_recreated_queue_accepts_the_same_message(member: Member, namespace: str) -> None:
    client = client_of(member, namespace)
    for _ in range(2):
        url = client.create_queue(QueueName="a.fifo", Attributes={"FifoQueue": "true"})["QueueUrl"]
        client.send_message(QueueUrl=url, MessageBody="b", MessageGroupId="g", MessageDeduplicationId="1")
        assert len(client.receive_message(QueueUrl=url)["Messages"]) == 1
        client.delete_queue(QueueUrl=url)


def test_sqs_keeps_existing_queue_settings(member: Member, store: Store, namespace: str) -> None:
    store.set_queue("mail", max_attempts=3)
    client_of(member, namespace).create_queue(QueueName="mail")
    store.create("mail")
    (task,) = store.claim("mail")
    assert task.max_attempts == 3


def test_workflow_step_is_dead_lettered_in_place(sqs: Any, store: Store) -> None:
    dead = create(sqs, "dead")
    url = create_source(sqs, "charges", dead)
    store.create_workflow(step("charges", 750, id="charge"), step("parcels", id="ship"))
    assert len(receive(sqs, url, VisibilityTimeout=0)) == 1
    assert receive(sqs, url) == []
    assert (store.get("charge").state, store.get("ship").state) == ("DISCARDED", "CANCELLED")
    assert receive(sqs, dead) == []


def test_failing_message_moves_to_the_dead_letter_queue(member: Member, namespace: str) -> None:
    client = client_of(member, namespace)
    dead = client.create_queue(QueueName="dead")["QueueUrl"]
    names = {"QueueUrl": dead, "AttributeNames": ["QueueArn"]}
    arn = client.get_queue_attributes(**names)["Attributes"]["QueueArn"]
    policy = json.dumps({"deadLetterTargetArn": arn, "maxReceiveCount": 2})
    url = client.create_queue(QueueName="mail", Attributes={"RedrivePolicy": policy})["QueueUrl"]
    client.send_message(QueueUrl=url, MessageBody="broken")
    for count in ("1", "2"):
        response = client.receive_message(QueueUrl=url, VisibilityTimeout=0, AttributeNames=["All"])
        (message,) = response["Messages"]
        assert message["Attributes"]["ApproximateReceiveCount"] == count
    client.send_message(QueueUrl=url, MessageBody="good")
    (message,) = client.receive_message(QueueUrl=url)["Messages"]
    assert message["Body"] == "good"
    (message,) = client.receive_message(QueueUrl=dead)["Messages"]
    assert message["Body"] == "broken"


@pytest.mark.parametrize("suffix", ["", ".fifo"])
def test_full_dead_letter_queue_blocks_no_receive(sqs: Any, store: Store, suffix: str) -> None:
    dead = create(sqs, "dead" + suffix)
    source = create_source(sqs, "mail" + suffix, dead)
    store.set_queue("dead" + suffix, max_length=1)
    dead_letter(sqs, source, "moved")
    sqs.send_message(QueueUrl=source, MessageBody="stuck", MessageGroupId="g")
    receive(sqs, source, VisibilityTimeout=0)
    sqs.send_message(QueueUrl=source, MessageBody="good", MessageGroupId="h")
    assert [message["Body"] for message in drain(sqs, source)] == ["good"]
    assert store.stats("mail" + suffix)["running"] == 1


def test_throttled_fifo_entry_fails_the_rest_of_its_group(sqs: Any, store: Store) -> None:
    url = create(sqs, "a.fifo")
    store.set_queue("a.fifo", max_bytes=1000)
    sizes = {"a1": 400, "a2": 600, "a3": 10, "b1": 0, "b2": 11}
    entries = [
        {"Id": key, "MessageGroupId": key[0], "MessageBody": "x" * size} for key, size in sizes.items()
    ]
    response = sqs.send_message_batch(QueueUrl=url, Entries=entries)
    assert [(entry["Id"], entry["Code"], entry["SenderFault"]) for entry in response["Failed"]] == [
        ("a2", "RequestThrottled", False),
        ("a3", "RequestThrottled", False),
        ("b1", "MissingParameter", True),
    ]
    assert sorted(len(message["Body"]) for message in drain(sqs, url)) == [11, 400]


@pytest.mark.parametrize(("proto", "scheme"), [("https", "https"), ("HTTPS, http", "https"), ("ftp", "http")])
def test_queue_url_has_the_forwarded_scheme(sqs: Any, proto: str, scheme: str) -> None:
    def set_header(request: Any, **_: Any) -> None:
        request.headers["X-Forwarded-Proto"] = proto

    sqs.meta.events.register("before-send.sqs", set_header)
    assert create(sqs, "a").startswith(scheme + "://")


def test_errors_have_amazons_type_and_legacy_code(sqs: Any) -> None:
    url = create(sqs, "a")
    for body, code, name in (
        ("", "MissingParameter", "MissingRequiredParameterException"),
        ("b", "InvalidParameterValue", "InvalidParameterValueException"),
    ):
        with pytest.raises(ClientError) as raised:
            sqs.send_message(QueueUrl=url, MessageBody=body, DelaySeconds=901)
        error = raised.value.response["Error"]
        assert (error["Code"], error["QueryErrorCode"]) == (code, name)
    with pytest.raises(sqs.exceptions.QueueDoesNotExist):
        sqs.get_queue_url(QueueName="missing")


def test_empty_deduplication_id_is_rejected(sqs: Any) -> None:
    url = create(sqs, "a.fifo")
    with pytest.raises(ClientError, match=r"InvalidParameterValue.*MessageDeduplicationId"):
        sqs.send_message(QueueUrl=url, MessageBody="b", MessageGroupId="g", MessageDeduplicationId="")


def test_purge_forgets_deduplication_ids(sqs: Any) -> None:
    url = create(sqs, "a.fifo")
    for _ in range(3):
        first, again = (sqs.send_message(QueueUrl=url, MessageBody="b", MessageGroupId="g") for _ in range(2))
        assert first["MessageId"] == again["MessageId"]
        assert [message["MessageId"] for message in receive(sqs, url)] == [first["MessageId"]]
        sqs.purge_queue(QueueUrl=url)


def test_late_delete_does_not_unblock_a_fifo_group(sqs: Any) -> None:
    url = create(sqs, "a.fifo", VisibilityTimeout="600")
    for body in ("1", "2"):
        sqs.send_message(QueueUrl=url, MessageBody=body, MessageGroupId="g")
    (late,) = receive(sqs, url, VisibilityTimeout=0)
    (current,) = receive(sqs, url, WaitTimeSeconds=20)
    with pytest.raises(ClientError, match=r"InvalidParameterValue.*The receipt handle has expired"):
        sqs.delete_message(QueueUrl=url, ReceiptHandle=late["ReceiptHandle"])
    assert receive(sqs, url) == []
    for _ in range(2):
        sqs.delete_message(QueueUrl=url, ReceiptHandle=current["ReceiptHandle"])
    assert [message["Body"] for message in receive(sqs, url)] == ["2"]


def test_zero_delay_does_not_overtake_in_a_fifo_queue(sqs: Any) -> None:
    fifo, standard = (create(sqs, name, DelaySeconds="900") for name in ("a.fifo", "a"))
    for url in (fifo, standard):
        sqs.send_message(QueueUrl=url, MessageBody="b", MessageGroupId="g", DelaySeconds=0)
    assert (len(receive(sqs, fifo)), len(receive(sqs, standard))) == (0, 1)


def test_attribute_values_that_amazon_accepts(sqs: Any) -> None:
    names = ["FifoQueue", "ContentBasedDeduplication", "SqsManagedSseEnabled"]
    url = create(sqs, "a.fifo", **dict.fromkeys(names, "True"))
    stored = sqs.get_queue_attributes(QueueUrl=url, AttributeNames=names)["Attributes"]
    assert stored == {**dict.fromkeys(names, "true"), "SqsManagedSseEnabled": "false"}
    assert create(sqs, "a", FifoQueue="False") == create(sqs, "a", SqsManagedSseEnabled="true")


@pytest.mark.parametrize(
    ("pattern", "names"),
    [("*", ["a.b", "größe"]), (".*", ["a.b", "größe"]), ("a.*", ["a.b"]), ("a", [])],
)
def test_message_attribute_filters(sqs: Any, pattern: str, names: list[str]) -> None:
    url = create(sqs, "a")
    attributes = {name: {"DataType": "String", "StringValue": "v"} for name in ("a.b", "größe")}
    sqs.send_message(QueueUrl=url, MessageBody="b", MessageAttributes=attributes)
    (message,) = receive(sqs, url, MessageAttributeNames=[pattern])
    sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
    assert sorted(message.get("MessageAttributes", [])) == names


@pytest.mark.parametrize("header", ["amz-sdk-invocation-id", "aws-sdk-invocation-id"])
def test_retried_send_creates_one_message(sqs: Any, header: str) -> None:
    def set_header(request: Any, **_: Any) -> None:
        del request.headers["amz-sdk-invocation-id"]
        request.headers[header] = header

    url = create(sqs, header)
    sqs.meta.events.register("before-send.sqs.SendMessage", set_header)
    for _ in range(2):
        sqs.send_message(QueueUrl=url, MessageBody="b")
    assert len(receive(sqs, url, MaxNumberOfMessages=10)) == 1


def test_receive_attempt_id_repeats_a_fifo_receive(sqs: Any) -> None:
    url, other = (create(sqs, name, VisibilityTimeout="600") for name in ("a.fifo", "b.fifo"))
    sqs.send_message(QueueUrl=url, MessageBody="b", MessageGroupId="g")
    attempt = {"ReceiveRequestAttemptId": "x" * 128}
    (first,) = receive(sqs, url, **attempt)
    assert receive(sqs, url, ReceiveRequestAttemptId="x" * 127 + "y") == []
    assert receive(sqs, other, **attempt) == []
    assert receive(sqs, url, **attempt) == [first]
    # A repeat restarts the visibility timeout.
    assert receive(sqs, url, VisibilityTimeout=1, **attempt) == [first]
    (again,) = receive(sqs, url, WaitTimeSeconds=20)
    assert again["Attributes"]["ApproximateReceiveCount"] == "2"


def test_queue_owner_names_a_namespace(member: Member, sqs: Any, namespace: str) -> None:
    url = create(sqs, "a")
    for client, owner in ((client_of(member), namespace), (sqs, "123456789012")):
        assert client.get_queue_url(QueueName="a", QueueOwnerAWSAccountId=owner)["QueueUrl"] == url


def test_errors_use_amazons_codes_and_name_the_cause(sqs: Any) -> None:
    fifo, standard = create(sqs, "a.fifo"), create(sqs, "a")
    with pytest.raises(ClientError, match=r"InvalidAttributeValue.*Modifying queue type"):
        sqs.set_queue_attributes(QueueUrl=fifo, Attributes={"FifoQueue": "false"})
    with pytest.raises(ClientError, match=r"InvalidAttributeName.*Unknown Attribute FifoQueue"):
        sqs.set_queue_attributes(QueueUrl=standard, Attributes={"FifoQueue": "true"})
    with pytest.raises(ClientError, match=r"QueueAlreadyExists.*for attribute DelaySeconds"):
        create(sqs, "a", DelaySeconds="1")
    with pytest.raises(ClientError, match=r"InvalidParameterValue.*Invalid value for deadLetterTargetArn"):
        create(sqs, "b", RedrivePolicy=json.dumps({"deadLetterTargetArn": "a", "maxReceiveCount": 1}))
    with pytest.raises(ClientError, match=r"InvalidParameterValue.*encoded as JSON"):
        sqs.send_message(QueueUrl=fifo, MessageBody='"' * 600_000, MessageGroupId="g")


def test_query_protocol_error_says_what_to_upgrade(member: Member) -> None:
    def use_query(request: Any, **_: Any) -> None:
        del request.headers["X-Amz-Target"]
        request.headers.replace_header("Content-Type", "application/x-www-form-urlencoded; charset=utf-8")
        request.data = b"Action=ListQueues&Version=2012-11-05"

    def parse_xml(response_dict: Any, **_: Any) -> None:
        errors.append(create_parser("query").parse(response_dict, None)["Error"])

    errors: list[Any] = []
    client = client_of(member)
    client.meta.events.register("before-sign.sqs", use_query)
    client.meta.events.register("before-parse.sqs", parse_xml)
    with pytest.raises(ClientError):
        client.list_queues()
    (error,) = errors
    assert error["Code"] == "AWS.SimpleQueueService.UnsupportedOperation"
    assert "boto3 1.34.90" in error["Message"]


@pytest.mark.parametrize("suffix", ["", ".fifo"])
def test_dead_letter_keeps_its_identity(sqs: Any, suffix: str) -> None:
    dead = create(sqs, "dead" + suffix)
    source = create_source(sqs, "mail" + suffix, dead)
    before = dead_letter(sqs, source, "broken")
    (after,) = receive(sqs, dead)
    assert (after["MessageId"], after["Body"]) == (before["MessageId"], "broken")
    assert after["Attributes"]["ApproximateReceiveCount"] == "2"
    assert after["Attributes"]["SentTimestamp"] == before["Attributes"]["SentTimestamp"]
    assert after["Attributes"]["DeadLetterQueueSourceArn"] == arn_of(sqs, source)
    assert "DeadLetterQueueSourceArn" not in before["Attributes"]
    sqs.delete_message(QueueUrl=dead, ReceiptHandle=after["ReceiptHandle"])


def finished_move(client: Any, arn: str) -> Any:
    def latest() -> Any:
        (task,) = client.list_message_move_tasks(SourceArn=arn)["Results"]
        return task

    until(lambda: latest()["Status"] not in {"RUNNING", "CANCELLING"}, "the end of the move task")
    return latest()


def drain(client: Any, url: str) -> list[Any]:
    messages = []
    while received := receive(client, url):
        messages += received
        client.delete_message(QueueUrl=url, ReceiptHandle=received[0]["ReceiptHandle"])
    return messages


def test_dead_letter_source_queues_are_listed(sqs: Any) -> None:
    dead, other = create(sqs, "dead"), create(sqs, "other")
    sources = [create_source(sqs, name, dead) for name in "abc"]
    assert sqs.list_dead_letter_source_queues(QueueUrl=other)["queueUrls"] == []
    paginator = sqs.get_paginator("list_dead_letter_source_queues")
    pages = paginator.paginate(QueueUrl=dead, PaginationConfig={"PageSize": 2})
    assert [page["queueUrls"] for page in pages] == [sources[:2], sources[2:]]


@pytest.mark.parametrize("suffix", ["", ".fifo"])
def test_redrive_returns_messages_to_their_sources(sqs: Any, suffix: str) -> None:
    dead = create(sqs, "dead" + suffix)
    a, b = (create_source(sqs, name + suffix, dead) for name in "ab")
    for url, body in ((a, "1"), (b, "2"), (a, "3")):
        dead_letter(sqs, url, body)
    arn = arn_of(sqs, dead)
    sqs.start_message_move_task(SourceArn=arn)
    task = finished_move(sqs, arn)
    assert (task["Status"], task["SourceArn"]) == ("COMPLETED", arn)
    assert task["ApproximateNumberOfMessagesMoved"] == task["ApproximateNumberOfMessagesToMove"] == 3
    queues = [drain(sqs, url) for url in (a, b, dead)]
    bodies = [[message["Body"] for message in messages] for messages in queues]
    assert (bodies[0] if suffix else sorted(bodies[0]), *bodies[1:]) == (["1", "3"], ["2"], [])
    assert queues[1][0]["Attributes"]["ApproximateReceiveCount"] == "1"


def test_redrive_without_a_source_needs_a_destination(sqs: Any) -> None:
    dead = create(sqs, "dead")
    arn = arn_of(sqs, dead)
    with pytest.raises(ClientError, match="must be configured as a Dead Letter Queue"):
        sqs.start_message_move_task(SourceArn=arn)
    source = create_source(sqs, "a", dead)
    sqs.send_message(QueueUrl=dead, MessageBody="sent directly")
    sqs.start_message_move_task(SourceArn=arn)
    task = finished_move(sqs, arn)
    assert (task["Status"], task["FailureReason"]) == ("FAILED", "CouldNotDetermineMessageSource")
    for destination, code in (
        (arn + "-missing", "ResourceNotFoundException"),
        (arn, "InvalidParameterValue"),
        (arn_of(sqs, create(sqs, "a.fifo")), "InvalidParameterValue"),
    ):
        with pytest.raises(ClientError, match=code):
            sqs.start_message_move_task(SourceArn=arn, DestinationArn=destination)
    sqs.start_message_move_task(SourceArn=arn, DestinationArn=arn_of(sqs, source))
    assert finished_move(sqs, arn)["DestinationArn"] == arn_of(sqs, source)
    assert [message["Body"] for message in drain(sqs, source)] == ["sent directly"]
    tasks = sqs.list_message_move_tasks(SourceArn=arn, MaxResults=10)["Results"]
    assert [task["Status"] for task in tasks] == ["COMPLETED", "FAILED"]


def test_redrive_waits_for_a_queue_that_grants_no_claims(sqs: Any, store: Store) -> None:
    dead, target = (arn_of(sqs, create(sqs, name)) for name in ("dead", "target"))
    create_source(sqs, "source", "dead")
    sqs.send_message(QueueUrl="dead", MessageBody="b")
    store.pause("dead")
    sqs.start_message_move_task(SourceArn=dead, DestinationArn=target)

    def stored() -> list[int]:
        return [record.revision for record in store.records("sqs/")]

    started = stored()
    until(lambda: stored() != started, "the mover's first report")
    store.resume("dead")
    task = finished_move(sqs, dead)
    assert (task["Status"], task["ApproximateNumberOfMessagesMoved"]) == ("COMPLETED", 1)


def test_redrive_is_rate_limited_and_can_be_cancelled(sqs: Any, store: Store) -> None:
    dead, target = (arn_of(sqs, create(sqs, name)) for name in ("dead", "target"))
    create_source(sqs, "source", "dead")
    for _ in range(30):
        sqs.send_message_batch(
            QueueUrl="dead", Entries=[{"Id": str(number), "MessageBody": "b"} for number in range(10)]
        )
    request = {"SourceArn": dead, "DestinationArn": target, "MaxNumberOfMessagesPerSecond": 1}
    started = time.monotonic()
    handle = sqs.start_message_move_task(**request)["TaskHandle"]
    with pytest.raises(ClientError, match="already a task running"):
        sqs.start_message_move_task(**request)
    until(lambda: store.stats("target")["available"] >= 2, "two moves")
    assert sqs.list_message_move_tasks(SourceArn=dead)["Results"][0]["TaskHandle"] == handle
    sqs.cancel_message_move_task(TaskHandle=handle)
    task = finished_move(sqs, dead)
    moved = task["ApproximateNumberOfMessagesMoved"]
    assert task["Status"] == "CANCELLED"
    assert moved <= time.monotonic() - started + 1
    assert (store.stats("target")["available"], store.stats("dead")["available"]) == (moved, 300 - moved)
    with pytest.raises(ClientError, match="ResourceNotFoundException"):
        sqs.cancel_message_move_task(TaskHandle=handle + "0")


@pytest.fixture
def rbac_member(tmp_path: Path) -> Iterator[Member]:
    """A store in which `laravel` may use the queue `mail` alone."""
    tokens = tmp_path / "tokens"
    tokens.mkdir()
    (tokens / "laravel").write_text("secret" * 8 + "\n")
    to = [{"token": "laravel"}]
    rules = [
        {"to": to, "may": ["Create", "Work", "Read", "Manage"], "queues": ["mail"]},
        {"to": to, "may": ["Read", "Write"], "keys": ["sqs/*"]},
    ]
    file = tmp_path / "access.yaml"
    file.write_text(json.dumps({"tokensSecretName": "tokens", "rules": rules}))
    member = Member(tmp_path / "member", "--access", str(file))
    yield member
    member.kill()


def test_signature_authenticates_the_caller(rbac_member: Member) -> None:
    client = client_of(rbac_member, pair=("laravel", "secret" * 8))
    url = client.create_queue(QueueName="mail")["QueueUrl"]
    client.send_message(QueueUrl=url, MessageBody="ä  b")
    (message,) = client.receive_message(QueueUrl=url)["Messages"]
    client.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
    with pytest.raises(ClientError, match=r"AccessDenied.*token laravel lacks the \w+ permission"):
        client.create_queue(QueueName="other")
    for pair in (("laravel", "wrong"), ("nobody", "secret" * 8)):
        with pytest.raises(ClientError, match=r"InvalidClientTokenId.*invalid signature"):
            client_of(rbac_member, pair=pair).list_queues()


@pytest.mark.parametrize("minutes", [-20, -10, 10, 20])
def test_signature_is_valid_for_15_minutes(
    rbac_member: Member, monkeypatch: pytest.MonkeyPatch, minutes: int
) -> None:
    signed = datetime.now(UTC) + timedelta(minutes=minutes)
    monkeypatch.setattr("botocore.auth.get_current_datetime", lambda: signed)
    client = client_of(rbac_member, pair=("laravel", "secret" * 8))
    with nullcontext() if abs(minutes) < 15 else pytest.raises(ClientError, match="more than 15 minutes"):
        client.list_queues()


def test_moto_suite(tmp_path: Path, own_member: Member) -> None:
    directory = suites.source("moto", tmp_path)
    (directory / "tests/test_sqs/conftest.py").write_text(MOTO)
    variables = {
        **VARIABLES,
        "TEST_SERVER_MODE": "true",
        "TEST_SERVER_MODE_ENDPOINT": f"http://{own_member.endpoint}",
        "AWS_ENDPOINT_URL": f"http://{own_member.endpoint}",  # For any client that moto does not patch.
        "MOTO_CALL_RESET_API": "false",
    }
    files = [f"tests/test_sqs/{name}.py" for name in ("test_sqs", "test_sqs_message_attributes")]
    suites.run(directory, variables, "-k", suites.but(MOTO_LEFT_OUT), *files)


def test_kombu_sqs_suite(tmp_path: Path, own_member: Member) -> None:
    directory = suites.source("kombu", tmp_path)
    variables = {**VARIABLES, "SQS_HOST": "127.0.0.1", "SQS_PORT": str(own_member.port)}
    words = ("-k", suites.but(KOMBU_LEFT_OUT), "t/integration/test_sqs.py")
    suites.run(directory, variables, *words)
