"""A worker that a deploy has broken, for the web UI's test. Nothing listens at its API's port."""

import os

import requests

from taskstore import Task, Worker

worker = Worker(concurrency=20)
session = requests.Session()
session.trust_env = False


@worker.handler("mail")
def send(task: Task) -> None:
    session.post(os.environ["MAIL_API"] + task.payload["path"], timeout=10).raise_for_status()


if __name__ == "__main__":
    worker.run()
