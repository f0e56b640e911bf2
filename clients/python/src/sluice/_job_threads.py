"""Finds the threads that outlive an async job, because cancelling `asyncio.to_thread` does not stop them."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from ._call import Call
from ._clock import monotonic

#: A job's unfinished work, each with whether its executor is serial.
_Unfinished = dict[Future[Any], bool]
_unfinished: ContextVar[_Unfinished] = ContextVar("sluice_unfinished")


class JobExecutor(ThreadPoolExecutor):
    """Records its unfinished work with the job that has submitted it."""

    was_used = False
    #: Whether its unfinished work would block later jobs.
    is_serial = False

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        future = super().submit(fn, *args, **kwargs)
        self.was_used = True
        if (unfinished := _unfinished.get(None)) is not None:
            unfinished[future] = self.is_serial
            future.add_done_callback(unfinished.pop)
        return future


def unfinished_work(*, is_serial_only: bool) -> list[Future[Any]]:
    """Returns what the current job has left in threads."""
    return [work for work, is_serial in _unfinished.get().copy().items() if is_serial or not is_serial_only]


class JobThreads:
    def __init__(self) -> None:
        #: The end time and unfinished work of timed-out jobs. Only the event loop replaces the list.
        self._left: list[tuple[float, _Unfinished]] = []

    @contextmanager
    def around_job(self, call: Call) -> Iterator[None]:
        unfinished: _Unfinished = {}
        _unfinished.set(unfinished)
        try:
            yield
        finally:
            if call.is_abandoned:
                self._left = [job for job in [*self._left, (monotonic(), unfinished)] if job[1]]

    def count_hung(self, ended_before: float) -> int:
        return sum(at < ended_before and any(one.running() for one in work.copy()) for at, work in self._left)
