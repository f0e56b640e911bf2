"""Handlers for the worker command, whose hooks print their arguments."""

import os
import threading

from sluice import Sluice


class Unrestorable(Exception):
    def __init__(self, first, second):
        super().__init__(f"{first} {second}")


def show(*values):
    # The two hooks run in different threads, so a line must be one write.
    print(f"hook {' '.join(map(str, values))}\n", end="")


async def on_failed(message, error):
    show(message.text, type(error).__name__, message.is_last_attempt, error)


sluice = Sluice(
    os.environ["SLUICE_URL"],
    on_completed=lambda message, result: show(message.text, result),
    on_failed=on_failed,
)


@sluice.handler(os.environ["TOPIC"], max_deliveries=1)
def handle(message):
    match message.text:
        case "raises":
            raise KeyError("a")
        case "unrestorable":
            raise Unrestorable("a", "b")
        case "crashes":
            os._exit(7)
        case "unpicklable":
            return threading.Lock()
    return {7}
