from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any

from .._call import Call
from .._clock import monotonic
from .._errors import HandlerTimeout, SluiceError, log
from .._message import MessageOwner
from .._registry import Registration
from .._settlement import RELEASE, crash_nack, timeout_nack
from .._settlements import SHUTDOWN
from .child import TICK_SECONDS, Child, ChildEnded
from .job_log import log_attempt
from .options import Options
from .sessions import end_sessions

#: How long a child has to report its stack, before it is assumed that its handler holds the GIL.
_STACK_SECONDS = 0.25


class RemoteCall:
    """Runs a call in a child, and applies what its handler does to the supervisor's deliveries."""

    def __init__(
        self,
        handler: Registration,
        call: Call,
        options: Options,
        owner: MessageOwner,
        on_end: Callable[[Call], None],
    ) -> None:
        self.has_begun = False
        self.call = call
        self._name = handler.name
        self._options = options
        self._timeout = handler.settings.handler_timeout or options.handler_timeout
        self._owner = owner
        self._on_end = on_end
        self._deliveries = {delivery.ack_id: delivery for delivery in call.deliveries}
        self._stopped: set[str] = set()
        self._is_cancelled = False
        self._deadline = math.inf
        #: Set when the child is told that the time limit has passed.
        self._dump_at: float | None = None
        self._stack = ""

    def end(self) -> None:
        """Frees the call's slot, and releases its messages if it has not run."""
        self._on_end(self.call)

    def run(self, child: Child) -> None:
        is_clean = True
        try:
            if self.call.begin():
                is_clean = False
                is_clean = self._exchange(child)
        except ChildEnded:
            pass
        finally:
            if not is_clean:
                self._fail(child)
        if self._options.log_jobs and self.has_begun and self.call.started_at is not None:
            for delivery in self.call.deliveries:
                log_attempt(delivery, child.pid, monotonic() - self.call.started_at)

    @property
    def _is_overdue(self) -> bool:
        return monotonic() >= self._deadline

    def _exchange(self, child: Child) -> bool:
        """Returns whether the handler has ended in time."""
        self._deadline = monotonic() + (self._timeout or math.inf)
        child.kill_at = self._deadline + self._options.cleanup_timeout
        child.send(
            "call",
            self._name,
            [(one.fields, one.last_from, one.max_deliveries) for one in self.call.deliveries],
        )
        forward_at = 0.0
        while not self.call.is_abandoned:
            match child.receive():
                case None:
                    pass
                case ("began",):
                    self.has_begun = True
                case ("stack", stack):
                    self._stack, self._dump_at = stack, math.inf
                case ("ended", memory_bytes):
                    if not self._is_overdue:
                        child.kill_at, child.memory_bytes = math.inf, memory_bytes
                        return True
                    # Its exit handlers can use the rest of the time.
                    child.send("exit")
                    self._dump_at = math.inf
                case (kind, ack_id, *arguments):
                    self._apply(child, kind, ack_id, arguments)
            # After every event, this would take quadratic time for a batch.
            if (now := monotonic()) >= forward_at:
                forward_at = now + TICK_SECONDS
                self._forward_stops(child)
        return False

    def _apply(self, child: Child, kind: str, ack_id: str, arguments: list[Any]) -> None:
        # A child settles all deliveries before its call ends, and sends nothing for them afterwards.
        delivery = self._deliveries[ack_id]
        if kind == "extend":
            failure = None
            try:
                self._owner.leases.extend([delivery], *arguments)
            except SluiceError as error:
                failure = error
            self._forward_stops(child)
            child.send("extended", failure, delivery.state == "lost")
            return
        with self._owner.lock:
            if kind == "watch":
                delivery.is_watched = True
            elif kind == "progress":
                delivery.report(*arguments)
            elif kind == "settle" and not self._is_overdue:
                settlement, result, outcome, is_watched = arguments
                delivery.is_watched |= is_watched
                self._owner.settlements.add(delivery, settlement, result, outcome)

    def _forward_stops(self, child: Child) -> None:
        is_overdue, is_cancelled = self._is_overdue, self.call.is_cancelled
        if is_overdue and self._dump_at is None:
            self._dump_at = monotonic() + _STACK_SECONDS
            child.send("expire")
        elif self._dump_at is not None and monotonic() >= self._dump_at:
            self._dump_at = math.inf
            child.request_dump()
        reasons = {}
        for ack_id, delivery in self._deliveries.items():
            if is_overdue:
                with self._owner.lock:
                    delivery.stop("timeout")
            if delivery.stop_reason and ack_id not in self._stopped:
                self._stopped.add(ack_id)
                reasons[ack_id] = delivery.stop_reason
        if reasons:
            # With an event for each message of a batch, both sides could block on a full pipe.
            child.send("stop", reasons)
        if is_cancelled and not self._is_cancelled:
            self._is_cancelled = True
            child.send("cancel")

    def _fail(self, child: Child) -> None:
        is_overdue = self._is_overdue
        stack = self._stack or child.read_dump()
        ending = child.end()
        end_sessions(child.sessions)
        if not self.has_begun:
            settlement = RELEASE
        elif self.call.is_abandoned:
            settlement = SHUTDOWN
        else:
            settlement = timeout_nack(self._timeout, stack) if is_overdue else crash_nack(ending)
        if settlement.error:
            job_id = self.call.deliveries[0].job_id
            log.error("Process %d has ended during job %s. %s", child.pid, job_id, settlement.report)
        error = HandlerTimeout(settlement.error) if is_overdue else None
        for delivery in self.call.deliveries:
            self._owner.settlements.add(delivery, settlement, None, error)
