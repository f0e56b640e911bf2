from __future__ import annotations

import math
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace

from .._call import Call
from .._clock import monotonic
from .._errors import log
from .._message import MessageOwner
from .._registry import Registration
from .._runners import Runner
from .._slots import Slots
from .application import Application
from .child import TICK_SECONDS, Child, ChildEnded
from .options import MIB, Options
from .remote_call import RemoteCall
from .start_watch import START_SECONDS, StartWatch, script_seconds

#: How long an idle child has for its exit handlers, such as the one that flushes Sentry's events.
_EXIT_SECONDS = 5
#: A child that has lasted this long is not in a crash loop.
_STABLE_SECONDS = 30
_FAILED_STARTS_MAX = 5
_BACKOFF_SECONDS = (0, 0, 0.25, 0.5, 1, 2, 4)
_IDLE_CHECK_SECONDS = 0.5
#: How long a leased job waits for a process, before it is released to other workers.
_HOLD_SECONDS = 0.1


class Pool:
    """Runs the calls of all topics in their order of arrival. Each child has a thread, which replaces it."""

    def __init__(self, application: Application, handlers: Sequence[Registration], options: Options) -> None:
        self.options = options
        #: One for each child that has started.
        self.slots = Slots(0)
        self.is_ready = False
        self.has_failed = False
        self._application = application
        self._script_seconds = script_seconds(options.processes)
        self._signatures = {handler.signature for handler in handlers}
        self._waiting: deque[RemoteCall] = deque()
        self._submitted = threading.Condition()
        self._children: set[Child] = set()
        self._draining = threading.Event()
        self._threads = [threading.Thread(target=self._run, daemon=True) for _ in range(options.processes)]

    def open(self) -> None:
        for thread in self._threads:
            thread.start()

    def submit(self, call: RemoteCall) -> None:
        with self._submitted:
            self._waiting.append(call)
            self._submitted.notify()

    def drain(self) -> None:
        """Starts no more calls or children."""
        with self._submitted:
            self._draining.set()
            self._submitted.notify_all()

    def watch(self) -> None:
        for child in self._children.copy():
            child.watch()
        held_before = monotonic() - _HOLD_SECONDS
        with self._submitted:
            surplus = [
                one
                for one in self._waiting
                if self._draining.is_set() or (one.call.checked_at < held_before and not one.call.may_wait)
            ]
            for call in surplus:
                self._waiting.remove(call)
        for call in surplus:
            call.end()

    def close(self) -> None:
        self.drain()
        until = monotonic() + _EXIT_SECONDS
        while any(thread.is_alive() for thread in self._threads) and monotonic() < until:
            time.sleep(TICK_SECONDS)
        for child in self._children.copy():
            child.kill()

    def _run(self) -> None:
        try:
            self._keep_child_running()
        except BaseException:
            log.exception("A worker process could not be run.")
            self.has_failed = True

    def _keep_child_running(self) -> None:
        crashes = failed_starts = 0
        while not self._draining.wait(_BACKOFF_SECONDS[crashes]):
            application = self._application
            child = Child(application, reports_memory=self.options.max_memory_per_process is not None)
            self._children.add(child)
            call_count, wear, is_stable = 0, None, False
            try:
                if self._await_start(child, application):
                    ready_at = monotonic()
                    call_count, wear = self._serve(child)
                    is_stable = call_count > 1 or monotonic() - ready_at > _STABLE_SECONDS
            finally:
                ending = child.end()
                self._children.remove(child)
            if self._draining.is_set():
                return
            if wear is not None:
                log.info("Process %d has %s. Replacing it.", child.pid, wear)
                crashes = failed_starts = 0
                continue
            if application.script is not None and not self.is_ready:
                # It may do something that works only once, such as listening on a port or taking a lock.
                text = "Process %d %s in %s. The next ones will lack the set-up in that script."
                log.warning(text, child.pid, ending, application.script.path)
                self._application = replace(application, script=None)
                continue
            crashes = 0 if is_stable else min(crashes + 1, len(_BACKOFF_SECONDS) - 1)
            # Jobs that crash their processes must not end the command.
            failed_starts = 0 if is_stable or call_count else failed_starts + 1
            if failed_starts == _FAILED_STARTS_MAX:
                log.error(
                    "%d processes in a row ended before their first job. The last %s.", failed_starts, ending
                )
                self.has_failed = True
                return
            log.warning("Process %d %s. Replacing it in %s s.", child.pid, ending, _BACKOFF_SECONDS[crashes])

    def _await_start(self, child: Child, application: Application) -> bool:
        is_script_untried = application.script is not None and not self.is_ready
        watch = StartWatch(child.pid, self._script_seconds if is_script_untried else START_SECONDS)
        try:
            while (event := child.receive()) is None:
                if self._draining.is_set():
                    return False
                if problem := watch.problem():
                    log.error("Process %d %s.", child.pid, problem)
                    return False
        except ChildEnded:
            # It may still be printing its error.
            child.end(_EXIT_SECONDS)
            return False
        _, signatures = event
        if changed := sorted(name for name, *_ in self._signatures - signatures):
            log.error("The handler of %s has changed on disk. Restart the command.", changed[0])
            return False
        self.is_ready = True
        return True

    def _serve(self, child: Child) -> tuple[int, str | None]:
        """Returns the number of calls that the child has begun, and the limit that it has reached, if any."""
        call_count = job_count = 0
        call, wear = None, None
        self.slots.resize(+1)
        try:
            while wear is None and child.is_usable and not self._draining.is_set():
                if call is not None:
                    call.end()
                if (call := self._take()) is None:
                    # Its background threads can report sessions, and must not fill the pipe.
                    with suppress(ChildEnded):
                        child.receive(0)
                    continue
                call.run(child)
                if call.has_begun:
                    call_count += 1
                    job_count += len(call.call.deliveries)
                    wear = self._wear_of(child, job_count)
        finally:
            # In this order, nothing is fetched for a child that has ended.
            self.slots.resize(-1)
            if call is not None:
                call.end()
        child.send("exit")
        child.end(_EXIT_SECONDS)
        return call_count, wear

    def _take(self) -> RemoteCall | None:
        with self._submitted:
            self._submitted.wait_for(lambda: self._waiting or self._draining.is_set(), _IDLE_CHECK_SECONDS)
            return self._waiting.popleft() if self._waiting and not self._draining.is_set() else None

    def _wear_of(self, child: Child, job_count: int) -> str | None:
        if job_count >= (self.options.max_jobs_per_process or math.inf):
            return f"run {job_count} jobs" if child.is_usable else None
        if child.memory_bytes > (self.options.max_memory_per_process or math.inf):
            return f"grown to {child.memory_bytes // MIB} MB"
        return None


class PoolRunner(Runner):
    """Passes one worker's calls to the pool. A `RemoteCall` notices its own cancellation."""

    can_kill = True

    def __init__(
        self,
        pool: Pool,
        handler: Registration,
        on_end: Callable[[Call], None],
        owner: MessageOwner,
    ) -> None:
        self.can_cancel = handler.is_async
        self._pool = pool
        self._handler = handler
        self._on_end = on_end
        self._owner = owner

    def start(self, call: Call) -> None:
        self._pool.submit(RemoteCall(self._handler, call, self._pool.options, self._owner, self._on_end))
