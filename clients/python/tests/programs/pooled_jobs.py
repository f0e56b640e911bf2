"""Handlers for the worker command. Files in the working directory control them."""

import asyncio
import ctypes
import json
import multiprocessing
import os
import subprocess
import sys
import time
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path

from sluice import Sluice, UnrecoverableError

if Path("broken").exists():
    raise ImportError("a bad deploy")

TOPIC = os.environ["TOPIC"] + ("-renamed" if Path("renamed").exists() else "")
OPTIONS = {"results": True, "lease": 3600, "max_deliveries": 1, **json.loads(os.environ["OPTIONS"])}
hooked = ContextVar("hooked")
leaked = []


def sleep_with_gil(seconds):
    # Unlike `sleep`, this continues after a signal.
    ctypes.PyDLL(None).system(f"sleep {seconds}".encode())


@contextmanager
def hook(message):
    hooked.set(message.text)
    yield


sluice = Sluice(
    os.environ["SLUICE_URL"],
    around_handler=hook,
    encoder=str,
    outgoing_headers=lambda: {"from": hooked.get()},
)


@sluice.handler(TOPIC, **OPTIONS)
@sluice.handler(f"{TOPIC}-limited", handler_timeout=1, **OPTIONS)
def handle(message):
    message.progress(os.getpid())
    match message.text.split():
        case ["crash"]:
            # The fork keeps the pipe open.
            if ctypes.PyDLL(None).fork() == 0:
                time.sleep(3600)
            os._exit(7)
        case ["exit", kind]:
            (sys.exit if kind == "sys" else os._exit)(0)
        case ["fork"]:
            return os.waitstatus_to_exitcode(os.waitpid(os.fork() or sys.exit(3), 0)[1])
        case ["detach"]:
            if os.fork() == 0:
                os.setsid()
                Path("detached").touch()
                while not Path("proceed").exists():
                    time.sleep(0.02)
                os._exit(0)
        case ["publish"]:
            sluice.publish(f"{TOPIC}-out", 1j)
            return 2j
        case ["raise"]:
            raise UnrecoverableError("no such user")
        case ["gil", seconds]:
            subprocess.Popen(["sleep", seconds])
            Path("holding").touch()
            sleep_with_gil(int(seconds))
        case ["hang"]:
            try:
                time.sleep(3600)
            finally:
                Path("cleaned").touch()
        case ["grow"]:
            leaked.append(os.urandom(200_000_000))
        case ["wait"]:
            while not Path("proceed").exists():
                time.sleep(0.02)
        case ["watch"]:
            while not message.stopping.wait(0.05):
                message.progress(os.getpid())
        case ["extend"]:
            while True:
                message.extend(3600)
        case ["terminate", pause]:
            child = multiprocessing.get_context("fork").Process(
                target=ctypes.PyDLL(None).system, args=[b"sleep 3600"]
            )
            child.start()
            time.sleep(float(pause))
            child.terminate()
            child.join()
            return child.exitcode
    return [hooked.get(), message.delivery_count]


@sluice.handler(f"{TOPIC}-async", **OPTIONS)
async def handle_async(message):
    if message.text == "hang":
        await asyncio.sleep(3600)
    try:
        while message.text == "watch":
            message.progress(os.getpid())
            await asyncio.sleep(0.05)
    except asyncio.CancelledError:
        return "incomplete"
    return [hooked.get(), message.delivery_count]


@sluice.batch_handler(f"{TOPIC}-batch", **OPTIONS)
def handle_batch(messages):
    return [ValueError("bad") if one.text == "bad" else one.text for one in messages]
