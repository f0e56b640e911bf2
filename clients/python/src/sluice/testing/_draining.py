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
from .._job_context import JobContexts
from .._registry import Registration, Work
from .._runners import CreateRunner, Handler, Runner, in_this_process, is_async, run_call
from .._work_options import WorkerSettings, WorkOptions, check_work_options
from ._autocommit import like_autocommit
from ._django import open_transactions


def settings_of(topic: str, registered: Registration | None, options: WorkOptions) -> WorkerSettings:
    """`options` override those of the handler's decorator."""
    merged: WorkOptions = {} if registered is None else registered.options.copy()
    # These two exclude each other, so either overrides both.
    if "backoff" in options or "retry_delay" in options:
        merged["backoff"] = merged["retry_delay"] = None
    merged.update(options)
    merged.setdefault("shutdown_timeout", 1)
    return check_work_options(topic, merged, registered.settings.batch_size if registered else None)


def work_until(wait: Callable[[], None], work: Work, settings: WorkerSettings, handler: Handler) -> None:
    stop = settings.stop or threading.Event()
    settings = replace(settings, stop=stop)
    with ThreadPoolExecutor(2) as executor:
        if transactions := open_transactions():
            runner = _TestThread(transactions)
            worker = executor.submit(work, replace(settings, concurrency=1), handler, runner.place)
            worker.add_done_callback(lambda _: runner.close())
            waiting = executor.submit(wait)
            waiting.add_done_callback(lambda _: stop.set())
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


class _TestThread(Runner):
    """Runs the jobs in the test's own thread, because a Django connection belongs to one thread."""

    def __init__(self, transactions: Sequence[Any]) -> None:
        self._transactions = transactions
        self._contexts = JobContexts()
        self._calls: queue.SimpleQueue[tuple[_TestThread, Call] | None] = queue.SimpleQueue()
        self._interrupt: KeyboardInterrupt | None = None
        self._handler: Handler
        self._on_end: Callable[[Call], None]

    def place(self, handler: Handler, _concurrency: int) -> CreateRunner:
        async def awaited(argument: Any) -> object:
            return await handler(argument)

        def create(on_end: Callable[[Call], None], _: object) -> Runner:
            self._on_end = on_end
            return self

        # The async ORM then runs its queries in this thread too.
        self._handler = import_module("asgiref.sync").async_to_sync(awaited) if is_async(handler) else handler
        return create

    def start(self, call: Call) -> None:
        self._calls.put((self, call))

    def place_hooks(self, hook: Handler, concurrency: int) -> CreateRunner:
        hooks = _TestThread(self._transactions)
        hooks._calls = self._calls
        return hooks.place(hook, concurrency)

    def close(self) -> None:
        self._calls.put(None)

    def serve_then(self, finish: Callable[[], None]) -> None:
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
                return self._handler(argument)
        except KeyboardInterrupt as interrupt:
            self._interrupt = interrupt
            raise
