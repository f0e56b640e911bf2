from __future__ import annotations

import asyncio
import concurrent.futures
import inspect
import os
import threading
from collections import deque
from collections.abc import Mapping, Sequence, Set, ValuesView
from contextlib import AsyncContextDecorator, ContextDecorator
from typing import Any

from ._clock import monotonic
from ._delivery import Delivery
from ._errors import log
from ._forced_exit import exit_fork
from ._message import Message, MessageOwner
from ._settlement import ACK, Result, nack_for
from ._stacks import stack_of
from ._work_options import WorkerSettings

#: A job does not start later than this after its cancellation.
_LATE_SECONDS = 0.25
_LAZY_TYPES = (map, filter, concurrent.futures.Future, ContextDecorator, AsyncContextDecorator)
_UNMATCHED = Result.invalid(
    "a batch handler must return a list with one result per message, and not change its list"
)


class Call:
    """One call of the handler, for a message or a batch. It turns the handler's outcome into settlements."""

    def __init__(
        self,
        messages: Sequence[Message],
        deliveries: Sequence[Delivery],
        settings: WorkerSettings,
        owner: MessageOwner,
    ) -> None:
        self.deliveries = deliveries
        self.argument = messages[0] if settings.batch_size is None else list(messages)
        #: The monotonic time at which the handler began.
        self.started_at: float | None = None
        #: Whether a stopping worker no longer waits for the handler.
        self.is_abandoned = False
        self.is_cancelled = False
        #: The monotonic time at which the cluster last showed that the jobs are not cancelled.
        self.checked_at = monotonic()
        #: Whether only the age of that check has kept the handler from beginning.
        self.is_late = False
        #: Whether it waits for a busy runner, instead of being released.
        self.may_wait = False
        self._thread_id = 0
        self._task: asyncio.Task[Any] | None = None
        self._pid = os.getpid()
        self._messages = list(messages)
        self._stores_results = settings.results
        self._settlements = owner.settlements
        self._encoding = owner.encoding

    @property
    def should_stop(self) -> bool:
        """Whether a message has to stop, and no other still needs the handler."""
        return any(d.stop_reason for d in self.deliveries) and all(
            d.stop_reason or d.state != "open" for d in self.deliveries
        )

    @property
    def stack(self) -> str:
        """Where the handler is now."""
        return stack_of(self._thread_id, self._task)

    def begin(self, task: asyncio.Task[Any] | None = None) -> bool:
        """Returns false if it is too late to call the handler, as after a wait for a blocked event loop."""
        now = monotonic()
        # After its lease, another worker may have handled the message, and the next ones of its key.
        if not self.should_stop and all(now < min(d.start_by, d.expires_at) for d in self.deliveries):
            self.is_late = now - self.checked_at > _LATE_SECONDS
            if not self.is_late:
                self.started_at, self._thread_id, self._task = now, threading.get_ident(), task
        return self.started_at is not None

    def returned(self, value: object) -> None:
        if os.getpid() != self._pid:
            exit_fork(None)
        if (problem := failure_in(value)) is not None:
            self.raised(problem)
        elif isinstance(self.argument, Message):
            self._ack(self.deliveries[0], value)
        else:
            self._returned_batch(self.argument, value)

    def raised(self, error: BaseException) -> None:
        if os.getpid() != self._pid:
            exit_fork(error)
        self._fail(self.deliveries, error)

    def _returned_batch(self, given: list[Message], value: object) -> None:
        values = _items_of(value)
        failures = [failure_in(item) for item in values]
        if isinstance(value, list | tuple) and len(values) == len(self._messages) and given == self._messages:
            for delivery, item, failure in zip(self.deliveries, values, failures, strict=True):
                if failure is None:
                    self._ack(delivery, item)
                else:
                    self._fail([delivery], failure)
        elif any(failure is not None for failure in failures):
            self.raised(TypeError(_UNMATCHED.problem))
        else:
            result = (Result() if value is None else _UNMATCHED) if self._stores_results else None
            for delivery in self.deliveries:
                self._settlements.add(delivery, ACK, result)

    def _ack(self, delivery: Delivery, value: object) -> None:
        try:
            result = Result.of(value, self._encoding) if self._stores_results else None
        except (TypeError, ValueError) as error:
            # A failed attempt would repeat work that has succeeded.
            result = Result.invalid(str(error))
        self._settlements.add(delivery, ACK, result, value)

    def _fail(self, deliveries: Sequence[Delivery], error: BaseException) -> None:
        # Raising is how a handler stops when it is asked to.
        if not all(delivery.may_have_stopped for delivery in deliveries):
            others = f" and {len(deliveries) - 1} others" if len(deliveries) > 1 else ""
            log.error("The handler failed for job %s%s.", deliveries[0].job_id, others, exc_info=error)
        settlement = nack_for(error)
        for delivery in deliveries:
            self._settlements.add(delivery, settlement, None, error)


def _items_of(value: object) -> Sequence[object]:
    """Includes the collections whose order does not identify the messages, because they can hold failures."""
    if isinstance(value, Mapping):
        return list(value.values())
    return list(value) if isinstance(value, list | tuple | deque | Set | ValuesView) else ()


def failure_in(value: object) -> BaseException | None:
    """Finds a returned exception, or work that has not run yet, for which an ack would be a false success."""
    if value is None:
        return None
    if isinstance(value, BaseException):
        return value
    if inspect.iscoroutine(value):
        value.close()
        return TypeError(
            "The handler returned a coroutine. Await it, and use async def also in its decorators."
        )
    is_generator = inspect.isgenerator(value) or inspect.isasyncgen(value)
    if is_generator or inspect.isawaitable(value) or isinstance(value, _LAZY_TYPES):
        return TypeError(f"The handler returned a {type(value).__name__}. Finish its work before returning.")
    return None
