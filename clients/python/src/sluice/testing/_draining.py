"""Runs a worker for as long as a test waits."""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from importlib import import_module
from typing import Any

from .._call import Call
from .._errors import SluiceError
from .._job_context import JobContexts
from .._registry import Registration, Work
from .._runners import CreateRunner, Handler, Runner, in_this_process, is_async, run_call
from .._work_options import WorkerSettings, WorkOptions, check_work_options
from ._autocommit import like_autocommit
from ._django import open_transactions
from ._overdue_jobs import OverdueJobs
from ._time_limits import STEP_SECONDS


def settings_of(topic: str, registered: Registration | None, options: WorkOptions) -> WorkerSettings:
    """`options` override those of the handler's decorator."""
    merged: WorkOptions = {} if registered is None else registered.options.copy()
    # These two exclude each other, so either overrides both.
    if "backoff" in options or "retry_delay" in options:
        merged["backoff"] = merged["retry_delay"] = None
    merged.update(options)
    if merged.get("shutdown_timeout") is None:
        merged["shutdown_timeout"] = 1
    return check_work_options(topic, merged, registered.settings.batch_size if registered else None)


def work_until(wait: Callable[[], None], work: Work, settings: WorkerSettings, handler: Handler) -> None:
    stop = settings.stop or threading.Event()
    settings = replace(settings, stop=stop)
    with ThreadPoolExecutor(2) as executor:
        if transactions := open_transactions():
            overdue = OverdueJobs(transactions)
            runner = _TestThread(transactions, overdue)
            worker = executor.submit(work, replace(settings, concurrency=1), handler, runner.place)
            worker.add_done_callback(lambda _: runner.close())
            waiting = executor.submit(_stop_after, wait, stop, overdue)
            wait = partial(runner.serve_then, waiting.result)
        else:
            worker = executor.submit(
                work, settings, handler, partial(in_this_process, contexts=JobContexts())
            )
        try:
            wait()
        finally:
            stop.set()
            worker.result()


def _stop_after(wait: Callable[[], None], stop: threading.Event, overdue: OverdueJobs) -> None:
    grace_seconds = 0
    try:
        wait()
        # A hook may still run, or a handler that has acknowledged its message.
        grace_seconds = STEP_SECONDS
    finally:
        stop.set()
        was_interrupted = overdue.interrupt_after(grace_seconds)
    if was_interrupted:
        raise SluiceError("NOT_DRAINED", f"A handler or hook has outlasted its job by {grace_seconds} s.")


class _TestThread(Runner):
    """Runs the jobs in the test's own thread, because a Django connection belongs to one thread."""

    def __init__(self, transactions: Sequence[Any], overdue: OverdueJobs) -> None:
        self._transactions = transactions
        self._overdue = overdue
        self._contexts = JobContexts()
        self._calls: queue.SimpleQueue[tuple[_TestThread, Call] | None] = queue.SimpleQueue()
        self._interrupt: KeyboardInterrupt | None = None
        self._handler: Handler
        self._on_end: Callable[[Call], None]

    def place(self, handler: Handler, _concurrency: int) -> CreateRunner:
        async def awaited(argument: Any) -> object:
            return await self._overdue.cancellable(handler(argument))

        def create(on_end: Callable[[Call], None], _: object) -> Runner:
            self._on_end = on_end
            return self

        # The async ORM then runs its queries in this thread too.
        self._handler = import_module("asgiref.sync").async_to_sync(awaited) if is_async(handler) else handler
        return create

    def start(self, call: Call) -> None:
        self._calls.put((self, call))

    def place_hooks(self, hook: Handler, concurrency: int) -> CreateRunner:
        hooks = _TestThread(self._transactions, self._overdue)
        hooks._calls = self._calls
        return hooks.place(hook, concurrency)

    def close(self) -> None:
        self._calls.put(None)

    def serve_then(self, finish: Callable[[], None]) -> None:
        with self._overdue.around_all():
            for runner, call in iter(self._calls.get, None):
                run_call(runner._handle, call, self._contexts.create(), owns_connections=False)
                runner._on_end(call)
                if runner._interrupt is not None:
                    raise runner._interrupt
        finish()

    def _handle(self, argument: Any) -> object:
        try:
            with ExitStack() as stack:
                for connection in self._transactions:
                    stack.enter_context(like_autocommit(connection))
                with self._overdue.around_job():
                    return self._handler(argument)
        except KeyboardInterrupt as interrupt:
            self._interrupt = interrupt
            raise
