from __future__ import annotations

import json
import threading
from collections import deque
from collections.abc import Callable
from typing import NamedTuple

from ._consumer import Consumer
from ._delivery import Delivery
from ._errors import SluiceError, log
from ._interrupt import Interrupt
from ._job import Job, read_status
from ._settlement import Result, Settlement


class Check(NamedTuple):
    delivery: Delivery
    settlement: Settlement
    result: Result | None
    #: Whether the job had already finished. If the response does not say, whether the lease may have expired.
    is_late: bool
    #: Called with the lock, if this attempt's outcome is the stored one.
    on_stored: Callable[[], None]


class LateOutcomes:
    """
    Checks the acks and nacks whose response does not show that they have taken effect.

    The cluster also confirms an ack or nack for a job that another worker has finished, or that the expired
    lease has failed. The job's status tells whether this attempt's outcome is the stored one. Reading it has
    its own thread, because an outage would otherwise hold back the next acks.
    """

    def __init__(self, consumer: Consumer, lock: threading.RLock, on_change: Callable[[], None]) -> None:
        self._consumer = consumer
        self._changed = threading.Condition(lock)
        self._on_change = on_change
        #: The first stays until its check has ended.
        self._checks: deque[Check] = deque()
        self._interrupt = Interrupt()
        self._is_closed = False

    def __len__(self) -> int:
        return len(self._checks)

    def add(self, check: Check) -> None:
        with self._changed:
            self._checks.append(check)
            self._changed.notify()

    def close(self) -> None:
        self._interrupt.set()
        with self._changed:
            self._is_closed = True
            self._changed.notify()

    def run(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._checks or self._is_closed)
                if self._is_closed:
                    return
                check = self._checks[0]
            is_stored = self._is_stored(check)
            if not is_stored:
                log.warning(
                    "The lease of job %s had ended, so its hook is not called.", check.delivery.job_id
                )
            with self._changed:
                self._checks.popleft()
                if is_stored:
                    check.on_stored()
                self._on_change()

    def _is_stored(self, check: Check) -> bool:
        delivery, settlement, result, is_late, _ = check
        settings = self._consumer.settings
        job = Job(self._consumer.requests, topic=settings.topic, group=settings.group, id=delivery.job_id)
        try:
            status = read_status(job, self._interrupt)
        except SluiceError:
            return not is_late
        # Only a seek or a clock jump ends a lease early, so only another finished attempt disproves it.
        if not is_late and status.state not in ("completed", "failed"):
            return True
        sent = json.loads(result.json) if result and result.json else None
        # After a stall, another worker's attempt has the same number.
        is_own = status.attempts == delivery.count and status.result in (None, sent)
        if settlement.action == "ack":
            return status.state == "completed" and (is_own or (status.attempts == 0 and result is None))
        if status.state == "failed":
            return is_own and settlement.error in (None, status.error)
        return status.state in ("waiting", "retrying", "active")
