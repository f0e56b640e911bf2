"""Calls `on_completed` and `on_failed` for the acks and nacks that the cluster has confirmed."""

from __future__ import annotations

import asyncio
import functools
import inspect
import math
import pickle
import threading
from collections import deque
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import Any

from ._call import Call
from ._clock import monotonic
from ._consumer import Consumer
from ._delivery import Delivery
from ._errors import SluiceError, log
from ._expiry_waits import ExpiryWaits
from ._late_outcomes import Check, LateOutcomes
from ._message import Message, MessageOwner
from ._runners import Runner, Spawn, is_async
from ._settlement import Result, Settlement
from ._work_options import WorkerSettings

OnCompleted = Callable[[Message, Any], object]
OnFailed = Callable[[Message, BaseException], object]

#: Lets a single fast handler continue while a hook runs.
_BACKLOG_MIN = 100
_THREADS_MAX = 32


@dataclass(frozen=True, slots=True)
class OutcomeCallbacks:
    on_completed: OnCompleted | None
    on_failed: OnFailed | None

    def of(self, settlement: Settlement) -> Callable[[Message, Any], object] | None:
        return {"ack": self.on_completed, "nack": self.on_failed}.get(settlement.action)


def check_callbacks(on_completed: OnCompleted | None, on_failed: OnFailed | None) -> OutcomeCallbacks | None:
    """Returns `None` if the client has neither hook."""
    for name, hook in (("on_completed", on_completed), ("on_failed", on_failed)):
        try:
            if hook is not None:
                is_async(hook)
        except TypeError:
            raise TypeError(f"{name} must be a function or an async def, not {hook!r}") from None
    return None if on_completed is None and on_failed is None else OutcomeCallbacks(on_completed, on_failed)


class Pickled:
    """A result or an error from a child process. One that pickle cannot restore must not break the pipe."""

    def __init__(self, value: object) -> None:
        try:
            self._bytes = pickle.dumps(value)
        except Exception:
            self._bytes = b""

    def load(self, job_id: str) -> object:
        try:
            return pickle.loads(self._bytes)
        except Exception:
            log.warning("The result or error of job %s cannot be pickled, so its hook lacks it.", job_id)
            return None


class OutcomeHooks:
    """The hooks of one worker. They have their own runners, so that they occupy no handler's slot."""

    def __init__(
        self,
        callbacks: OutcomeCallbacks,
        consumer: Consumer,
        lock: threading.RLock,
        on_change: Callable[[], None],
    ) -> None:
        self._callbacks = callbacks
        self._consumer = consumer
        self._lock = lock
        self._on_change = on_change
        #: By whether the hook is an `async def`.
        self._runners: dict[bool, Runner] = {}
        self._queue: deque[_HookCall] = deque()
        self._expiry_waits = ExpiryWaits(consumer, lock)
        self._late_outcomes = LateOutcomes(consumer, lock, on_change)
        self._closed = threading.Event()
        self._running_count = 0
        self._running_max = consumer.settings.concurrency * (consumer.settings.batch_size or 1)
        self._owner: MessageOwner

    @property
    def count(self) -> int:
        """The number of hooks that are queued or running."""
        return len(self._queue) + self._running_count

    @property
    def unfinished_count(self) -> int:
        """Unlike `count`, it includes the hooks that wait for their job's deadline."""
        return self.count + len(self._expiry_waits)

    @property
    def unchecked_count(self) -> int:
        """The number of late outcomes that wait for their job's status. Neither other count includes them."""
        return len(self._late_outcomes)

    @property
    def backlog_max(self) -> int:
        return max(2 * self._running_max, _BACKLOG_MIN)

    def open(self, handlers: Runner, owner: MessageOwner, spawn: Spawn) -> None:
        self._owner = owner
        hooks = (self._callbacks.on_completed, self._callbacks.on_failed)
        for is_awaited in {is_async(hook) for hook in hooks if hook is not None}:
            create = handlers.place_hooks(
                _await_hook if is_awaited else _call_hook, min(self._running_max, _THREADS_MAX)
            )
            self._runners[is_awaited] = create(self._on_end, owner)
            self._runners[is_awaited].open(spawn)
        spawn("late-outcomes", self._late_outcomes.run)
        if self._callbacks.on_failed is not None:
            spawn("expiry-waits", self._expiry_waits.run)

    def stop(self) -> None:
        """Starts the hooks that wait for their job's deadline, which can be hours away."""
        self._expiry_waits.stop()

    def close(self) -> None:
        with self._lock:
            self._closed.set()
            if count := self.unfinished_count + self.unchecked_count:
                log.warning("The worker stopped before the hooks of %d jobs had finished.", count)
            self._late_outcomes.close()
            self._expiry_waits.close()
            self._queue.clear()
        for runner in self._runners.values():
            runner.close()

    def needs_attempt(self, delivery: Delivery) -> bool:
        """Whether the ack needs a result, so that the cluster stores its attempt for `LateOutcomes`."""
        is_contested = delivery.count > 1 or delivery.expires_at <= monotonic()
        return is_contested and self._callbacks.on_completed is not None

    def confirm(
        self,
        settlement: Settlement,
        entries: Collection[tuple[Delivery, Result | None]],
        response: Mapping[str, Any] | None,
    ) -> None:
        """Needs no lock. `response` is `None` if the request has failed for other messages."""
        if (hook := self._callbacks.of(settlement)) is None:
            return
        now = monotonic()
        final = None if response is None else set(response.get("final", ()))
        is_reported = response is not None and "already_finished" in response
        finished = set((response or {}).get("already_finished", ()))
        for delivery, result in entries:
            if settlement.action == "nack" and delivery.stop_reason == "cancelled":
                continue
            call = _HookCall(hook, delivery, settlement, self._consumer.settings, self._owner, self._closed)
            schedule = functools.partial(self._schedule, call, settlement, final)
            is_late = delivery.ack_id in finished if is_reported else delivery.expires_at <= now
            # The next attempt may have finished the job by now, so a retried job's status proves nothing.
            is_retried = settlement.action == "nack" and not self._is_final(delivery, settlement)
            if is_late or not (is_reported or is_retried):
                self._late_outcomes.add(Check(delivery, settlement, result, is_late, schedule))
            else:
                schedule()

    def _is_final(self, delivery: Delivery, settlement: Settlement) -> bool:
        return bool(settlement.dead_letter) or self._consumer.is_exhausted(delivery)

    def _schedule(self, call: _HookCall, settlement: Settlement, final: Collection[str] | None) -> None:
        delivery = call.deliveries[0]
        if settlement.action != "nack":
            self._enqueue(call)
        elif self._is_final(delivery, settlement):
            self._enqueue_failure(call, is_last=True)
        elif delivery.is_last if final is None else delivery.ack_id in final:
            self._expiry_waits.add(delivery, functools.partial(self._enqueue_failure, call))
        else:
            self._enqueue_failure(call, is_last=False)

    def _enqueue_failure(self, call: _HookCall, is_last: bool) -> None:
        call.deliveries[0].last_from = -math.inf if is_last else math.inf
        self._enqueue(call)

    def _enqueue(self, call: _HookCall) -> None:
        with self._lock:
            self._queue.append(call)
            self._start_queued()

    def _start_queued(self) -> None:
        while self._queue and self._running_count < self._running_max and not self._closed.is_set():
            call = self._queue.popleft()
            self._running_count += 1
            self._runners[is_async(call.hook)].start(call)

    def _on_end(self, _: Call) -> None:
        with self._lock:
            self._running_count -= 1
            self._start_queued()
            self._on_change()


class _HookCall(Call):
    """A call whose outcome is only logged."""

    def __init__(
        self,
        hook: Callable[[Message, Any], Any],
        delivery: Delivery,
        settlement: Settlement,
        settings: WorkerSettings,
        owner: MessageOwner,
        closed: threading.Event,
    ) -> None:
        self._message = Message(delivery.fields, delivery, owner)
        super().__init__([self._message], [delivery], settings, owner)
        self.hook = hook
        self._settlement = settlement
        self._closed = closed
        self.argument: Any = self._invoke

    def begin(self, task: asyncio.Task[Any] | None = None) -> bool:
        """A call can still wait in its runner when the worker stops."""
        return not self._closed.is_set()

    def returned(self, value: object) -> None:
        if inspect.iscoroutine(value):
            value.close()
            self.raised(TypeError("The hook returned a coroutine. Declare it with async def."))

    def raised(self, error: BaseException) -> None:
        name = "on_completed" if self._settlement.action == "ack" else "on_failed"
        log.error("%s failed for job %s, which is not affected.", name, self._message.job_id, exc_info=error)

    def _invoke(self) -> Any:
        job_id, outcome = self._message.job_id, self.deliveries[0].outcome
        if isinstance(outcome, Pickled):
            outcome = outcome.load(job_id)
        if self._settlement.action == "nack" and not isinstance(outcome, BaseException):
            outcome = SluiceError("NACKED", self._settlement.error or f"Job {job_id} was nacked.")
        return self.hook(self._message, outcome)


def _call_hook(invoke: Callable[[], object]) -> object:
    return invoke()


async def _await_hook(invoke: Callable[[], Any]) -> object:
    return await invoke()
