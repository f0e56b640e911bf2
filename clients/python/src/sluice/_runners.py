"""Runs a worker's handler: a plain function in threads, and an `async def` on one event loop."""

from __future__ import annotations

import asyncio
import concurrent.futures
import functools
import inspect
import queue
import threading
import weakref
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import suppress
from contextvars import Context
from typing import Any

from ._call import Call
from ._clock import monotonic
from ._django_connections import AsyncConnections, after_job, before_job, close_connections, is_django_used
from ._forced_exit import exit_if_blocked
from ._job_context import JobContexts
from ._job_threads import JobExecutor, JobThreads
from ._message import MessageOwner

Handler = Callable[[Any], Any]
#: Starts a thread with this name, whose failure ends the worker.
Spawn = Callable[[str, Callable[[], object]], threading.Thread]

_THREADS_MAX = 1000
#: How long the worker's own event loop has to finish the tasks that handlers have left behind.
_LOOP_CLOSE_SECONDS = 1
#: How long the threads have to close Django's connections.
_THREADS_CLOSE_SECONDS = 1


class Runner(ABC):
    """The worker calls these methods with its lock held, except `open` and `close`."""

    can_cancel = False
    #: Whether it kills an abandoned call, and only then settles it.
    can_kill = False
    #: The monotonic time since which work has waited for a thread of the event loop, after a timeout.
    starved_at: float | None = None

    @abstractmethod
    def start(self, call: Call) -> None: ...

    def open(self, spawn: Spawn) -> None:
        return

    def place_hooks(self, hook: Handler, concurrency: int) -> CreateRunner:
        """Chooses where `on_completed` and `on_failed` run. It follows `open`, without the lock."""
        return in_this_process(hook, concurrency, JobContexts())

    def cancel(self, call: Call) -> None:
        return

    def replace_hung(self, count: int, spawn: Spawn) -> None:
        """Restores the full concurrency beside this many hung handlers."""
        return

    def probe(self, now: float) -> float:
        """Returns for how many seconds the runner has been unable to start any call."""
        return 0

    def count_hung(self, ended_before: float) -> int:
        """Counts the calls that have ended with a timeout, but still occupy a thread."""
        return 0

    def close(self) -> None:
        return

    def abandon_hung(self) -> None:
        """Follows `close` after HANDLER_HUNG, without the lock, so that the application can exit."""
        return


#: Takes the function that the runner calls at the end of each call, also of one that never began.
CreateRunner = Callable[[Callable[[Call], None], MessageOwner], Runner]
#: Takes a handler and its concurrency, like `in_this_process`.
PlaceHandler = Callable[[Handler, int], CreateRunner]


def in_this_process(
    handler: Handler,
    concurrency: int,
    contexts: JobContexts,
    loop: asyncio.AbstractEventLoop | None = None,
    connections: AsyncConnections | None = None,
) -> CreateRunner:
    if is_async(handler):
        return lambda on_end, _: LoopRunner(handler, loop, on_end, contexts, connections)
    return lambda on_end, _: ThreadRunner(handler, concurrency, on_end, contexts)


def run_call(handler: Handler, call: Call, context: Context, *, owns_connections: bool = True) -> None:
    try:
        if call.begin():
            if owns_connections:
                context.run(before_job)
            context.run(lambda: call.returned(handler(call.argument)))
    except BaseException as error:
        # Log handlers read the job's context. Without it, Sentry would report the error twice.
        context.run(call.raised, error)
    if owns_connections:
        after_job()


class ThreadRunner(Runner):
    """A thread cannot be interrupted. Its handler has to watch `message.stopping`."""

    def __init__(
        self, handler: Handler, concurrency: int, on_end: Callable[[Call], None], contexts: JobContexts
    ) -> None:
        if concurrency > _THREADS_MAX:
            raise ValueError(
                f"concurrency must be at most {_THREADS_MAX}, unless the handler is an async def"
            )
        self._handler = handler
        self._concurrency = concurrency
        self._threads: list[threading.Thread] = []
        self._contexts = contexts
        self._on_end = on_end
        self._calls: queue.SimpleQueue[Call | None] = queue.SimpleQueue()

    def open(self, spawn: Spawn) -> None:
        self.replace_hung(0, spawn)

    def start(self, call: Call) -> None:
        self._calls.put(call)

    def place_hooks(self, hook: Handler, concurrency: int) -> CreateRunner:
        return in_this_process(hook, concurrency, self._contexts)

    def replace_hung(self, count: int, spawn: Spawn) -> None:
        while len(self._threads) < self._concurrency + count:
            self._threads.append(spawn("handler", self._serve))

    def close(self) -> None:
        for _ in self._threads:
            self._calls.put(None)
        if is_django_used():
            until = monotonic() + _THREADS_CLOSE_SECONDS
            for thread in self._threads:
                thread.join(max(until - monotonic(), 0))

    def _serve(self) -> None:
        for call in iter(self._calls.get, None):
            try:
                run_call(self._handler, call, self._contexts.create())
            finally:
                self._on_end(call)
        close_connections()


class LoopRunner(Runner):
    can_cancel = True

    def __init__(
        self,
        handler: Handler,
        loop: asyncio.AbstractEventLoop | None,
        on_end: Callable[[Call], None],
        contexts: JobContexts,
        connections: AsyncConnections | None = None,
    ) -> None:
        """Without a `loop`, it runs its own in a thread."""
        self._handler = handler
        self._on_end = on_end
        self._contexts = contexts
        self._loop: concurrent.futures.Future[asyncio.AbstractEventLoop] = concurrent.futures.Future()
        if loop is not None:
            self._loop.set_result(loop)
        self._thread: threading.Thread | None = None
        self._closed = asyncio.Event()
        #: The default executor of its own loop, until the application sets another.
        self._executor: weakref.ref[concurrent.futures.ThreadPoolExecutor] | None = None
        self._probed_at: float | None = None
        self._connections = connections or AsyncConnections()
        self._job_threads = JobThreads()
        self._tasks: dict[Call, asyncio.Task[None]] = {}

    def open(self, spawn: Spawn) -> None:
        if not self._loop.done():
            self._thread = spawn("loop", self._run_loop)
            self._loop.result()

    def start(self, call: Call) -> None:
        self._loop.result().call_soon_threadsafe(self._create_task, call, context=self._contexts.create())

    def place_hooks(self, hook: Handler, concurrency: int) -> CreateRunner:
        """An async hook shares the handlers' loop, to which the application's connections belong."""
        return in_this_process(hook, concurrency, self._contexts, self._loop.result(), self._connections)

    def cancel(self, call: Call) -> None:
        # A closed loop has no tasks to cancel.
        with suppress(RuntimeError):
            self._loop.result().call_soon_threadsafe(self._cancel_task, call)

    def probe(self, now: float) -> float:
        def respond() -> None:
            self._probed_at = None

        if (probed_at := self._probed_at) is not None:
            return now - probed_at
        self._probed_at = now
        with suppress(RuntimeError):
            self._loop.result().call_soon_threadsafe(respond)
        return 0

    def close(self) -> None:
        if self._thread is not None and self._thread.is_alive():
            self._loop.result().call_soon_threadsafe(self._closed.set)
            self._thread.join(_LOOP_CLOSE_SECONDS)
        self._connections.close(_THREADS_CLOSE_SECONDS)

    def count_hung(self, ended_before: float) -> int:
        return self._job_threads.count_hung(ended_before)

    def abandon_hung(self) -> None:
        if self._thread is None:
            # `asyncio.run` waits for the threads of the default executor.
            with suppress(RuntimeError):
                self._loop.result().call_soon_threadsafe(self._renew_executor)
            exit_if_blocked(self._loop.result())

    def _run_loop(self) -> None:
        async def serve() -> None:
            self._loop.set_result(asyncio.get_running_loop())
            self._renew_executor()
            # A handler that cancels all tasks must not end the loop.
            while not self._closed.is_set():
                with suppress(asyncio.CancelledError):
                    await self._closed.wait()

        try:
            asyncio.run(serve())
        except BaseException as error:
            if not self._loop.done():
                self._loop.set_exception(error)
            raise

    def _create_task(self, call: Call) -> None:
        task = self._tasks[call] = asyncio.create_task(self._run(call))
        task.add_done_callback(functools.partial(self._end_task, call))

    async def _run(self, call: Call) -> None:
        try:
            if call.begin(asyncio.current_task()):
                with self._job_threads.around_job(call), self._connections.around_job():
                    call.returned(await self._handler(call.argument))
        except BaseException as error:
            call.raised(error)

    def _cancel_task(self, call: Call) -> None:
        if call in self._tasks:
            self._tasks[call].cancel()
            if not call.is_abandoned:
                return
            if self._executor is not None and self._executor() is not None:
                self._renew_executor()
            elif self.starved_at is None:
                self._probe_executor()

    def _probe_executor(self) -> None:
        """The application's own executor is not replaced, because its size may be a deliberate limit."""

        def respond() -> None:
            self.starved_at = None

        self.starved_at = monotonic()
        try:
            self._loop.result().run_in_executor(None, respond)
        except RuntimeError:
            # It has been shut down.
            respond()

    def _renew_executor(self) -> None:
        """A hung `asyncio.to_thread` outlives its task, and a few of them would occupy every thread."""
        executor = JobExecutor(thread_name_prefix="asyncio")
        self._executor = weakref.ref(executor)
        self._loop.result().set_default_executor(executor)

    def _end_task(self, call: Call, _: asyncio.Task[None]) -> None:
        del self._tasks[call]
        self._on_end(call)


def is_async(handler: object) -> bool:
    """Raises a `TypeError` unless calling the handler, and perhaps awaiting it, runs its body."""
    if not callable(handler):
        raise TypeError(f"The handler must be a function, not {handler!r}")
    while isinstance(handler, functools.partial):
        handler = handler.func
    functions = (handler, type(handler).__call__)
    if any(inspect.isgeneratorfunction(f) or inspect.isasyncgenfunction(f) for f in functions):
        raise TypeError("The handler is a generator function, so calling it would not run its body")
    return any(inspect.iscoroutinefunction(function) for function in functions)
