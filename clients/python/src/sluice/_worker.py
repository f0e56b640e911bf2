from __future__ import annotations

import math
import os
import threading
import time
from collections.abc import Callable, Sequence

from ._call import Call
from ._clock import monotonic
from ._consumer import Consumer
from ._delivery import Delivery, StopReason
from ._errors import HandlerTimeout, SluiceError, log
from ._fetcher import Claim, Fetched, Fetcher
from ._forced_exit import limit_exit_time
from ._interrupt import Interrupted
from ._late_calls import LateCalls
from ._leases import Leases
from ._message import Message, MessageOwner
from ._outcome_hooks import OutcomeCallbacks, OutcomeHooks
from ._prefetch import Prefetch
from ._requests import Requests
from ._runners import CreateRunner
from ._settlement import RELEASE, Settlement, timeout_nack
from ._settlements import SHUTDOWN, Settlements
from ._signals import on_stop_signals
from ._slots import Slots
from ._work_options import WorkerSettings

#: The interval at which the supervisor checks timeouts and requests to stop.
_TICK_SECONDS = 0.05
#: The pause between fetches while a last attempt is deferred, because long polls then return at once.
_DEFERRING_SECONDS = 0.2
#: With a backlog, how long the next fetch waits for handlers that are about to finish. Otherwise fast
#: handlers split into two groups that take turns, with a request for each.
_GATHER_SECONDS = 0.001
#: After the shutdown timeout: how long handlers have to release their messages, and the requests to complete.
_RELEASE_SECONDS = 1
_FLUSH_SECONDS = 5
#: How long the hooks have after that.
_HOOK_SECONDS = 2
#: How long a runner has to kill its calls, and to end their database sessions.
_KILL_SECONDS = 15
#: Without a shutdown timeout: how long a stop waits for an unavailable cluster. Kubernetes allows 30 s.
_OUTAGE_SECONDS = 15
#: The bounds of the pause between the turns of a rate-limited topic that has received nothing.
_PERMIT_SECONDS = (0.05, 1)
#: How long after its timeout a handler counts as hung.
_HUNG_SECONDS = 10
#: How many hung handlers a worker tolerates, unless its concurrency is higher.
_HUNG_COUNT_MAX = 16


class Worker:
    """
    Runs a handler for the messages of one topic.

    The thread that calls `run` supervises. One thread each fetches, extends leases and settles, and the
    runner has the handlers' threads. One lock guards their shared state, and is never held during a request.
    """

    def __init__(
        self,
        requests: Requests,
        settings: WorkerSettings,
        create_runner: CreateRunner,
        callbacks: OutcomeCallbacks | None,
        slots: Slots | None = None,
    ) -> None:
        """`slots` are shared with the workers of other topics."""
        self.pid = os.getpid()
        self.threads: set[threading.Thread] = set()
        self.ended = threading.Event()
        self._settings = settings
        self._slots = slots or Slots(settings.concurrency)
        lock, self._changed = self._slots.lock, self._slots.changed
        self._consumer = Consumer(requests, settings)
        self._fetcher = Fetcher(self._consumer)
        self._leases = Leases(self._consumer, lock)
        self._hooks: OutcomeHooks | None = None
        if callbacks is not None:
            self._hooks = OutcomeHooks(callbacks, self._consumer, lock, self._changed.notify_all)
        self._settlements = Settlements(
            self._consumer, self._leases, lock, self._changed.notify_all, self._hooks
        )
        self._owner = MessageOwner(
            settings.topic, settings.group, lock, self._leases, self._settlements, requests.encoding
        )
        self._prefetch = Prefetch(settings.prefetch)
        self._may_prefetch = False
        self._late_calls = LateCalls(self._leases, self._on_checked)
        self._share = self._slots.join(lambda: self._settlements.count > 0)
        self._runner = create_runner(self._on_end, self._owner)
        self._calls = self._share.calls
        #: Calls that still run, but no longer count towards the concurrency.
        self._hung: set[Call] = set()
        #: For each request to stop, the monotonic time at which running handlers are interrupted.
        self._deadlines: set[float] = set()
        self._was_signalled = False
        self._has_hung = False
        self._failure: BaseException | None = None

    def run(self) -> None:
        """Returns when the worker has stopped, or raises the error that stopped it."""
        self.threads.add(threading.current_thread())
        try:
            with on_stop_signals(self._on_signal):
                self._supervise()
        except Exception as error:
            self._fail(error)
            raise
        finally:
            self._fetcher.interrupt.set()
            self._leases.interrupt.set()
            self._settlements.close()
            self._late_calls.close()
            if self._hooks is not None:
                self._hooks.close()
            self._runner.close()
            self.ended.set()
        if self._has_hung:
            limit_exit_time()
            self._runner.abandon_hung()
        if self._failure is not None:
            raise self._failure

    def stop(self, timeout: float | None = None) -> None:
        """Takes no lock, so a signal handler can call it. The earliest timeout applies."""
        limits = [seconds for seconds in (timeout, self._settings.shutdown_timeout) if seconds is not None]
        self._deadlines.add(monotonic() + min(limits, default=math.inf))

    @property
    def is_stopping(self) -> bool:
        return bool(self._deadlines) or (self._settings.stop is not None and self._settings.stop.is_set())

    @property
    def has_joined(self) -> bool:
        return bool(self._consumer.identity)

    @property
    def _unconfirmed_count(self) -> int:
        """The number of settlements that still need a response from the cluster."""
        return self._settlements.count + (0 if self._hooks is None else self._hooks.unchecked_count)

    def _on_signal(self) -> None:
        self.stop(0 if self._was_signalled else None)
        self._was_signalled = True

    def _supervise(self) -> None:
        self._runner.open(self._spawn)
        if self._hooks is not None:
            self._hooks.open(self._runner, self._owner, self._spawn)
        self._spawn("leases", self._leases.run)
        self._spawn("settlements", self._settlements.run)
        self._spawn("final-nacks", self._settlements.run_final)
        self._spawn("late-calls", self._late_calls.run)
        fetching = self._spawn("fetcher", self._fetch_until_stopped)
        self._watch_until(lambda: self.is_stopping)
        self._shut_down(fetching)

    def _shut_down(self, fetching: threading.Thread) -> None:
        stopped_at = monotonic()

        def have_handlers_ended() -> bool:
            return all(call.is_abandoned and not self._is_killable(call) for call in self._calls)

        def have_hooks_ended() -> bool:
            return self._hooks is None or not self._hooks.unfinished_count

        def is_done(patience: float) -> bool:
            is_flushed = not fetching.is_alive() and not self._unconfirmed_count
            until = max(stopped_at + patience, self._settlements.added_at + _FLUSH_SECONDS)
            return have_handlers_ended() and (is_flushed or monotonic() >= until)

        def has_waited_enough() -> bool:
            deadline = min(self._deadlines.copy())
            patience = _OUTAGE_SECONDS if deadline == math.inf else math.inf
            return monotonic() >= deadline or (is_done(patience) and have_hooks_ended())

        self.stop()
        if self._hooks is not None:
            self._hooks.stop()
        self._fetcher.interrupt.set()
        with self._changed:
            self._changed.notify_all()
        self._watch_until(has_waited_enough)

        with self._changed:
            for call in self._calls:
                for delivery in call.deliveries:
                    delivery.stop("shutdown")
        self._watch_until(have_handlers_ended, _RELEASE_SECONDS)

        with self._changed:
            for call in self._calls:
                if self._is_killable(call):
                    # A nack before the kill would let the next job of its key start beside it.
                    call.is_abandoned = True
                else:
                    self._abandon(call, "shutdown", RELEASE if call.started_at is None else SHUTDOWN)
        self._watch_until(lambda: is_done(_FLUSH_SECONDS), _KILL_SECONDS + _FLUSH_SECONDS)
        self._watch_until(have_hooks_ended, _HOOK_SECONDS)
        if count := self._settlements.count:
            log.warning("The worker stopped before it had settled %d messages.", count)

    def _is_killable(self, call: Call) -> bool:
        return self._runner.can_kill and call.started_at is not None

    def _watch_until(self, condition: Callable[[], bool], seconds: float = math.inf) -> None:
        until = monotonic() + seconds
        while True:
            try:
                with self._changed:
                    now = monotonic()
                    for call in self._calls:
                        self._watch(call, now)
                    self._watch_hung(now)
                    if condition() or now >= until:
                        return
                time.sleep(_TICK_SECONDS)
            except BaseException as error:
                # The application's own signal handler has raised it.
                if self._failure is not None:
                    raise
                self._fail(error)

    def _watch(self, call: Call, now: float) -> None:
        timeout = self._settings.handler_timeout
        is_overdue = timeout is not None and call.started_at is not None and now - call.started_at > timeout
        if is_overdue and not call.is_abandoned:
            nack = timeout_nack(timeout, call.stack)
            log.error("Job %s has failed. %s", call.deliveries[0].job_id, nack.report)
            self._abandon(call, "timeout", nack, HandlerTimeout(nack.error))
        for delivery in call.deliveries:
            # A handler that cannot stop keeps its message, because the cluster may accept a late ack.
            can_stop = delivery.is_watched or self._runner.can_cancel
            if can_stop and delivery.state == "open" and delivery.expires_at <= now:
                self._leases.lose(delivery)
        if self._runner.can_cancel and not call.is_cancelled and call.should_stop:
            call.is_cancelled = True
            # A handler can swallow the CancelledError, and return.
            for delivery in call.deliveries:
                delivery.is_watched = True
            self._runner.cancel(call)

    def _watch_hung(self, now: float) -> None:
        timeout = self._settings.handler_timeout
        if timeout is None:
            return
        overdue = [call for call in self._calls if call.is_abandoned]
        if (overdue or self._hung) and self._runner.probe(now) > _HUNG_SECONDS:
            self._fail_hung("A handler blocks the event loop.")
            self.stop(0)
        if self.is_stopping:
            return
        # By then, every job that was ahead in the executor's queue has timed out.
        if now - (self._runner.starved_at or now) > timeout + _HUNG_SECONDS:
            self._fail_hung("Hung calls occupy every thread of the event loop's executor.")
        for call in overdue:
            if call.started_at is None or now < call.started_at + timeout + _HUNG_SECONDS:
                continue
            log.warning("The handler of job %s hangs.", call.deliveries[0].job_id)
            self._calls.remove(call)
            self._hung.add(call)
            self._changed.notify_all()
        count = len(self._hung) + self._runner.count_hung(now - _HUNG_SECONDS)
        if count > max(self._settings.concurrency, _HUNG_COUNT_MAX):
            self._fail_hung(f"{count} handlers have not returned.")
        else:
            self._runner.replace_hung(len(self._hung), self._spawn)

    def _abandon(
        self, call: Call, reason: StopReason, settlement: Settlement, error: BaseException | None = None
    ) -> None:
        call.is_abandoned = True
        for delivery in call.deliveries:
            self._settlements.add(delivery, settlement, None, error)
            delivery.stop(reason)

    def _fetch_until_stopped(self) -> None:
        if self.is_stopping:
            return
        self._consumer.register(self._fetcher.interrupt)
        while (claim := self._await_claim()) is not None:
            fetched = self._fetcher.fetch(claim)
            with self._changed:
                self._start(fetched, may_start=self._slots.accept(self._share, claim, fetched))
                if fetched.is_full:
                    self._changed.wait_for(lambda: not self._calls, _GATHER_SECONDS)
                pause = 0 if fetched.messages else self._pause_after(claim, fetched)
            if pause:
                self._fetcher.interrupt.sleep(pause)

    def _await_claim(self) -> Claim | None:
        with self._changed:
            while not self.is_stopping:
                ahead_count = self._prefetch.call_count if self._may_prefetch else 0
                if claim := self._slots.claim(self._share, self._wanted_count(ahead_count), ahead_count):
                    return claim
                # The timeout ends a drain or a reservation.
                self._changed.wait(_DEFERRING_SECONDS)
            return self._slots.claim(self._share, 0)

    def _wanted_count(self, ahead_count: int) -> int:
        concurrency, batch_size = self._settings.concurrency + ahead_count, self._settings.batch_size or 1
        # A crash would dead-letter the finished fragile jobs whose acks are not confirmed.
        unsettled_max = 0 if self._consumer.expects_fragile else concurrency * batch_size
        if self._settlements.count > unsettled_max or self._runner.starved_at is not None:
            return 0
        if self._hooks is not None and self._hooks.count + self._unconfirmed_count >= self._hooks.backlog_max:
            return 0
        return max(concurrency - len(self._calls), 0)

    def _pause_after(self, claim: Claim, empty: Fetched) -> float:
        if empty.last_attempt_waits and claim.is_deferring:
            return _DEFERRING_SECONDS
        if empty.rate_limit is None or not self._slots.is_contended:
            return 0
        # A long poll would use up each permit while no slot is free.
        self._share.has_backlog = True
        low, high = _PERMIT_SECONDS
        return min(max(1 / empty.rate_limit, low), high)

    def _start(self, fetched: Fetched, *, may_start: bool) -> None:
        consumer, size = self._consumer, self._settings.batch_size or 1
        deliveries = [
            Delivery(fields, fetched.expires_at, fetched.leased_at, consumer.max_deliveries)
            for fields in fetched.messages
        ]
        # A crash would dead-letter prefetched jobs, and a release would waste a permit or break the order.
        self._may_prefetch = not (consumer.expects_fragile or fetched.rate_limit or consumer.is_time_ordered)
        count = len(deliveries)
        if not may_start or self.is_stopping or fetched.is_stale:
            count = 0
        elif consumer.expects_fragile and not consumer.is_time_ordered:
            # A crash would dead-letter those that wait for a slot.
            count = min(count, self._slots.free_count() * size)
        self._release(deliveries[count:])
        del deliveries[count:]
        self._leases.add(deliveries)
        for at in range(0, count, size):
            batch = deliveries[at : at + size]
            call = Call(
                [Message(one.fields, one, self._owner) for one in batch], batch, self._settings, self._owner
            )
            # A released message would be redelivered as a late one.
            call.may_wait = consumer.is_time_ordered
            self._calls.add(call)
            self._runner.start(call)

    def _release(self, deliveries: Sequence[Delivery]) -> None:
        for delivery in deliveries:
            self._settlements.add(delivery, RELEASE)
            self._share.has_backlog = True

    def _on_checked(self, call: Call, is_checked: bool) -> None:
        with self._changed:
            call.is_late = False
            if is_checked and not self.is_stopping:
                call.checked_at = monotonic()
                self._runner.start(call)
            else:
                self._on_end(call)

    def _on_end(self, call: Call) -> None:
        with self._changed:
            if call.is_late:
                self._late_calls.add(call)
                return
            if call.started_at is None:
                self._release(call.deliveries)
            else:
                self._prefetch.finished(call.started_at)
                self._settlements.finish(call.deliveries)
            self._calls.discard(call)
            self._hung.discard(call)
            self._changed.notify_all()

    def _spawn(self, name: str, target: Callable[[], object]) -> threading.Thread:
        def run() -> None:
            try:
                target()
            except Interrupted:
                pass
            except BaseException as error:
                self._fail(error)

        # A daemon, so that an abandoned handler does not keep the process alive.
        thread = threading.Thread(target=run, name=f"sluice-{self._settings.topic}-{name}", daemon=True)
        self.threads.add(thread)
        thread.start()
        return thread

    def _fail(self, error: BaseException) -> None:
        if self._failure is None and isinstance(error, Exception):
            # The caller may be a thread or a task whose exception is never read.
            trace = None if isinstance(error, SluiceError) else error
            log.error("The worker of %s is stopping: %s", self._settings.topic, error, exc_info=trace)
        self._failure = self._failure or error
        # After an error from the cluster, the running handlers can still finish.
        self.stop(None if isinstance(error, SluiceError) else 0)

    def _fail_hung(self, problem: str) -> None:
        self._has_hung = True
        advice = "Restart the process, or use `python -m sluice worker`, which kills hung handlers."
        self._fail(SluiceError("HANDLER_HUNG", f"{problem} {advice}"))
