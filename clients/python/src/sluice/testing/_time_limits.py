"""Limits the waits of the fixtures that have no timeout of their own."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

from .._errors import SluiceError

#: The limit of one step, such as a query.
STEP_SECONDS = 30


@contextmanager
def time_limit(problem: str, abort: Callable[[], object], seconds: float | None = None) -> Iterator[None]:
    """Calls `abort` in another thread when the time is up. The error that follows becomes TIMEOUT."""
    seconds = STEP_SECONDS if seconds is None else seconds
    has_expired = threading.Event()

    def expire() -> None:
        has_expired.set()
        abort()

    timer = threading.Timer(seconds, expire)
    timer.daemon = True
    timer.start()
    try:
        yield
    except Exception as error:
        if has_expired.is_set():
            text = f"The test has waited for {seconds:g} s. {problem}"
            raise SluiceError("TIMEOUT", text, outcome="unknown") from error
        raise
    finally:
        timer.cancel()


def cancel_query(connection: Any) -> None:
    """Fails the statement that a Django connection is running in another thread, if there is one."""
    # The connection may be closed, or belong to a driver without this method.
    with suppress(Exception):
        getattr(connection.connection, "interrupt" if connection.vendor == "sqlite" else "cancel")()
