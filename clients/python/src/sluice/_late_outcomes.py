from __future__ import annotations

import json
import threading
from collections import deque
from collections.abc import Callable

from ._consumer import Consumer
from ._delivery import Delivery
from ._errors import SluiceError, log
from ._interrupt import Interrupt
from ._job import Job, read_status
from ._settlement import Result, Settlement


class LateOutcomes:
    """
    Checks the acks and nacks that were confirmed after their lease may have expired.

    The cluster also confirms an ack or nack for a job that another worker has finished, or that the expired
    lease has failed. The job's status tells whether this attempt's outcome is the stored one. Reading it has
    its own thread, because an outage would otherwise hold back the next acks.
    """

    def __init__(self, consumer: Consumer, lock: threading.RLock, on_change: Callable[[], None]) -> None:
        self._consumer = consumer
        self._changed = threading.Condition(lock)
        self._on_change = on_change
        #: The first stays until its check has ended.
        self._checks: deque[tuple[Delivery, Settlement, Result | None, Callable[[], None]]] = deque()
        self._interrupt = Interrupt()
        self._is_closed = False

    def __len__(self) -> int:
        return len(self._checks)

    def add(
        self, delivery: Delivery, settlement: Settlement, result: Result | None, on_stored: Callable[[], None]
    ) -> None:
        """Calls `on_stored` with the lock, if this attempt's outcome is the stored one."""
        with self._changed:
            self._checks.append((delivery, settlement, result, on_stored))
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
                delivery, settlement, result, on_stored = self._checks[0]
            is_stored = self._is_stored(delivery, settlement, result)
            if not is_stored:
                log.warning("The lease of job %s had expired, so its hook is not called.", delivery.job_id)
            with self._changed:
                self._checks.popleft()
                if is_stored:
                    on_stored()
                self._on_change()

    def _is_stored(self, delivery: Delivery, settlement: Settlement, result: Result | None) -> bool:
        settings = self._consumer.settings
        job = Job(self._consumer.requests, topic=settings.topic, group=settings.group, id=delivery.job_id)
        try:
            status = read_status(job, self._interrupt)
        except SluiceError:
            return False
        sent = json.loads(result.json) if result and result.json else None
        # After a stall, another worker's attempt has the same number.
        is_own = status.attempts == delivery.count and status.result in (None, sent)
        if settlement.action == "ack":
            return status.state == "completed" and (is_own or (status.attempts == 0 and result is None))
        if status.state == "failed":
            return is_own and settlement.error in (None, status.error)
        return status.state in ("waiting", "retrying", "active")
