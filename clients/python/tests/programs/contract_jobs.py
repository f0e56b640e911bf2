"""The adapters of e2e/test/python/worker-contract: a program for threads, and a module for processes."""

import asyncio
import json
import os
import select
from contextlib import closing
from functools import partial
from http.client import HTTPConnection
from urllib.parse import urlsplit

from sluice import Sluice

PLAN = json.loads(os.environ["PLAN"])
OPTIONS = {"handler_timeout": PLAN["timeLimitMs"] / 1000} if "timeLimitMs" in PLAN else {}


def post(name, message):
    job = {
        "message": name,
        "delivery_count": message.delivery_count,
        "is_last_attempt": message.is_last_attempt,
    }
    with closing(HTTPConnection(urlsplit(PLAN["endpoint"]).netloc)) as connection:
        connection.request("POST", "/", json.dumps(job).encode(), {"Content-Type": "application/json"})
        while not select.select([connection.sock], [], [], 0.05)[0]:
            if message.stopping:
                return
        assert connection.getresponse().status == 204, "The endpoint has failed."


def handle(message):
    if message.text.endswith("nacked"):
        message.nack()
    post(message.text, message)


async def handle_async(message):
    await asyncio.to_thread(handle, message)


def hook(event, message, _):
    post(f"{message.text} {event}: {sluice.job(message.job_id).status().state}", message)
    sluice.publish(f"{message.topic}-events", event)


HOOKS = {f"on_{event}": partial(hook, event) for event in ("completed", "failed") if "hasHooks" in PLAN}
sluice = Sluice(PLAN["url"], **HOOKS)
HANDLER = handle_async if "isAsync" in PLAN else handle

if __name__ == "__main__":
    if "stopTimeoutMs" in PLAN:
        OPTIONS["shutdown_timeout"] = PLAN["stopTimeoutMs"] / 1000
    sluice.work(PLAN["topics"][0], HANDLER, concurrency=PLAN["concurrency"], **OPTIONS)
else:
    for topic in PLAN["topics"]:
        sluice.handler(topic, **OPTIONS)(HANDLER)
