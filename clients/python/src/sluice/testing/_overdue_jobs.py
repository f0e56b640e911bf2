"""Interrupts a job that keeps the test's own thread beyond the test's timeout."""

from __future__ import annotations

import asyncio
import signal
import threading
import traceback
from collections.abc import Awaitable, Iterator, Sequence
from contextlib import contextmanager, suppress
from types import FrameType
from typing import Any

from .._errors import SluiceError
from ._time_limits import cancel_query

#: How long a job has to end before each interruption.
_INTERVAL_SECONDS = 1
#: A process ignores it by default, so a late one is harmless.
_SIGNAL: int | None = getattr(signal, "SIGURG", None)
_DEBUGGERS = ("bdb", "_pydevd")


class _Overdue(KeyboardInterrupt):
    """`except Exception` does not catch it, and psycopg leaves its connection usable."""


class OverdueJobs:
    def __init__(self, connections: Sequence[Any]) -> None:
        self._connections = connections
        self._has_ended = threading.Event()
        self._can_signal = False
        self._is_in_job = False
        self._task: asyncio.Task[Any] | None = None

    @contextmanager
    def around_all(self) -> Iterator[None]:
        is_main = threading.current_thread() is threading.main_thread()
        number = _SIGNAL if is_main and _SIGNAL and signal.getsignal(_SIGNAL) == signal.SIG_DFL else None
        if number is not None:
            signal.signal(number, self._on_signal)
            self._can_signal = True
        try:
            yield
        finally:
            self._has_ended.set()
            if number is not None:
                signal.signal(number, signal.SIG_DFL)

    @contextmanager
    def around_job(self) -> Iterator[None]:
        self._is_in_job = True
        try:
            yield
        except _Overdue as overdue:
            raise SluiceError("NOT_DRAINED", "The job was interrupted at the test's timeout.") from overdue
        finally:
            self._is_in_job = False

    async def cancellable(self, job: Awaitable[object]) -> object:
        self._task = asyncio.current_task()
        try:
            return await job
        finally:
            self._task = None

    def interrupt_after(self, seconds: float) -> bool:
        """Waits until the test's thread has left `around_all`. Returns whether it has interrupted a job."""
        self._has_ended.wait(seconds)
        was_interrupted = False
        while not self._has_ended.wait(_INTERVAL_SECONDS):
            if not self._is_in_job:
                continue
            for connection in self._connections:
                cancel_query(connection)
            if (task := self._task) is not None:
                # Its loop may be closed.
                with suppress(RuntimeError):
                    task.get_loop().call_soon_threadsafe(task.cancel)
            # A cancellation is tried first, because it raises only where the job expects an error.
            if was_interrupted and self._can_signal and _SIGNAL:
                signal.pthread_kill(threading.main_thread().ident or 0, _SIGNAL)
            was_interrupted = True
        return was_interrupted

    def _on_signal(self, _: int, frame: FrameType | None) -> None:
        modules = (one.f_globals.get("__name__", "") for one, _ in traceback.walk_stack(frame))
        if self._is_in_job and not any(module.startswith(_DEBUGGERS) for module in modules):
            raise _Overdue
