"""Smoke tests of SQS clients in four languages and Celery, and boto3 during a failover.

The programs in `sqs_clients` take the endpoint as an argument, because an SDK that ignored
`AWS_ENDPOINT_URL_SQS` would call Amazon.
"""

import ast
import os
import re
import shlex
import shutil
import socket
import subprocess
import time
from collections import deque
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import boto3
import pytest
from brokers import Cluster
from conftest import TIMEOUT, Member, until
from shop import Shop

from taskstore import Store

VARIABLES = {
    "AWS_ACCESS_KEY_ID": "any",
    "AWS_SECRET_ACCESS_KEY": "any",
    "AWS_REGION": "us-east-1",
    "AWS_EC2_METADATA_DISABLED": "true",
    "LC_ALL": "C.UTF-8",  # Java writes in the encoding of the locale.
    "CGO_ENABLED": "0",  # Go needs no C compiler.
}
COPY = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies"
PROGRAMS = {
    "node": ["npm install --no-audit --no-fund --ignore-scripts", "node client.mjs"],
    "go": ["go run -trimpath '-gcflags=all=-l -dwarf=false' ."],  # Compiles in half the time.
    "java": [f"mvn --quiet --batch-mode {COPY}", "java -cp target/dependency/* Client.java"],
}
"""The commands that fetch and run the program in the directory of a language."""
MESSAGES = 200
PAGE = Path(__file__).parents[4] / "docs" / "sqs.md"
SETTINGS_OF_CELERY = re.compile(
    r"^\| Celery \| `(?P<url>sqs://.+?)` with `broker_transport_options = (?P<options>.+?)`", re.MULTILINE
)


@pytest.mark.parametrize("language", PROGRAMS)
def test_sdk_sends_receives_and_deletes(
    language: str, tmp_path: Path, member: Member, store: Store, namespace: str
) -> None:
    commands = [shlex.split(command) for command in PROGRAMS[language]]
    for program, *_ in commands:
        if not shutil.which(program):
            pytest.skip(f"{program} is not installed")
    directory = shutil.copytree(Path(__file__).parent / "sqs_clients" / language, tmp_path / language)
    commands[-1].append(f"http://{member.endpoint}/{namespace}")
    variables = {**os.environ, **VARIABLES}
    for command in commands:
        done = subprocess.run(
            command, cwd=directory, env=variables, capture_output=True, text=True, check=False, timeout=600
        )
        assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout == "grüße from ann\n"
    stats: Any = store.stats(language)
    assert (stats["completed"], stats["available"], stats["running"]) == (1, 0, 0)


def test_celery_runs_with_the_documented_sqs_settings(tmp_path: Path, own_member: Member) -> None:
    found = SETTINGS_OF_CELERY.search(PAGE.read_text())
    assert found
    settings = {
        "broker_url": found["url"].replace("localhost:7400", own_member.endpoint),
        "broker_transport_options": ast.literal_eval(found["options"]),
        "result_backend": f"taskstore+http://{own_member.endpoint}/results",  # SQS keeps no results.
    }
    with closing(Shop(tmp_path, settings, own_member.endpoint)) as shop:
        start = datetime.now(UTC) + timedelta(seconds=3)
        later = shop.send("add", 1, 2, eta=start)
        shop.worker()
        assert shop.send("add", 3, 4).get(timeout=TIMEOUT) == 7
        retried = shop.send("third_time")
        assert retried.get(timeout=TIMEOUT) == retried.id
        assert later.get(timeout=TIMEOUT) == 3
        assert later.date_done >= start
        with Store(own_member.endpoint) as store:
            # A task and each of its retries are messages of their own.
            until(lambda: store.stats("celery")["completed"] == 5, "the end of all messages")
            assert store.stats("celery")["running"] == 0


def test_no_message_is_lost_in_a_failover(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with closing(Cluster(tmp_path)) as cluster:
        hosts = deque(cluster.hosts)
        find = socket.getaddrinfo

        def find_members(name: str, *more: Any) -> list[Any]:
            """Return all members, each time in another order, as the name of a headless Service does."""
            hosts.rotate()
            names = list(hosts) if name == "localhost" else [name]
            return [address for name in names for address in find(name, *more)]

        monkeypatch.setattr(socket, "getaddrinfo", find_members)
        client = boto3.client(
            "sqs",
            endpoint_url="https://localhost:7400",
            verify=str(cluster.authority),
            region_name="us-east-1",
            aws_access_key_id="any",
            aws_secret_access_key="any",  # noqa: S106
        )
        url = client.create_queue(QueueName="mail", Attributes={"VisibilityTimeout": "20"})["QueueUrl"]
        deleted: set[str] = set()
        deadline = time.monotonic() + 2 * TIMEOUT

        def send(number: int) -> str:
            if number == MESSAGES // 2:
                cluster.kill_leader()
            return str(client.send_message(QueueUrl=url, MessageBody=str(number))["MessageId"])

        def receive() -> None:
            while len(deleted) < MESSAGES and time.monotonic() < deadline:
                response = client.receive_message(QueueUrl=url, MaxNumberOfMessages=10, WaitTimeSeconds=1)
                for message in response.get("Messages", []):
                    client.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
                    deleted.add(message["MessageId"])

        with ThreadPoolExecutor(6) as pool:
            receivers = [pool.submit(receive) for _ in range(3)]
            sent = list(pool.map(send, range(MESSAGES)))
            for one in receivers:
                one.result()
        client.close()
        assert deleted == set(sent)
