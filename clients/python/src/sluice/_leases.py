from __future__ import annotations

import threading
from collections.abc import Sequence

from ._clock import monotonic
from ._consumer import Consumer
from ._delivery import Delivery
from ._errors import SluiceError, log
from ._interrupt import Interrupt
from ._json import join_object, to_json

_TICK_SECONDS = 0.1
_PROGRESS_SECONDS = 1
#: The fraction of a lease after which it is extended. A failed request is retried for as long.
_EXTEND_AFTER = 1 / 3
#: With the largest progress values, this is half of a read manager's limit for a request.
_REQUEST_COUNT_MAX = 400


class Leases:
    """Extends leases and sends progress. It has its own thread, so that no handler can block it."""

    def __init__(self, consumer: Consumer, lock: threading.RLock) -> None:
        self._consumer = consumer
        self._extended = threading.Condition(lock)
        self._held: set[Delivery] = set()
        self._progress_at = 0.0
        self.interrupt = Interrupt()

    def add(self, deliveries: Sequence[Delivery]) -> None:
        with self._extended:
            self._held.update(deliveries)

    def remove(self, deliveries: Sequence[Delivery]) -> None:
        with self._extended:
            self._held.difference_update(deliveries)

    def await_extensions(self, deliveries: Sequence[Delivery]) -> None:
        with self._extended:
            self._extended.wait_for(lambda: not any(delivery.is_extending for delivery in deliveries))

    def lose(self, delivery: Delivery) -> None:
        with self._extended:
            self._held.discard(delivery)
            # The extension of a settled delivery fails if the ack overtakes it.
            if delivery.state == "open":
                delivery.state = "lost"
                delivery.stop("lost")
                log.warning("The lease of job %s has expired, so it may be redelivered.", delivery.job_id)

    def extend(self, deliveries: Sequence[Delivery], seconds: float = 0, *, is_brief: bool = False) -> None:
        """Extends the leases now, by at least the group's duration. `is_brief` shortens the retries."""
        with self._extended:
            # One request at a time keeps progress in order, and a long lease from being shortened.
            self.await_extensions(deliveries)
            claimed = self._claim([delivery for delivery in deliveries if delivery in self._held])
        timeout = self._brief_timeout if is_brief else self._consumer.requests.timeout
        self._send(claimed, max(seconds, self._consumer.lease), timeout)

    def run(self) -> None:
        while True:
            self.interrupt.sleep(_TICK_SECONDS)
            lease = self._consumer.lease
            try:
                self._send(self._claim_due(lease), lease, self._brief_timeout)
            except SluiceError as error:
                log.warning("Leases could not be extended: %s", error)
                self.interrupt.sleep(min(lease / 10, 1))

    @property
    def _brief_timeout(self) -> float:
        return min(self._consumer.lease * _EXTEND_AFTER, self._consumer.requests.timeout)

    def _claim_due(self, lease: float) -> Sequence[Delivery]:
        now = monotonic()
        due_before = now + lease * (1 - _EXTEND_AFTER)
        sends_progress = now >= self._progress_at
        with self._extended:
            due = [
                delivery
                for delivery in self._held
                if not delivery.is_extending
                and (delivery.expires_at < due_before or (sends_progress and delivery.has_new_progress))
            ]
            if any(delivery.has_new_progress for delivery in due):
                self._progress_at = now + _PROGRESS_SECONDS
            return self._claim(due)

    def _claim(self, deliveries: Sequence[Delivery]) -> Sequence[Delivery]:
        for delivery in deliveries:
            delivery.is_extending = True
        return deliveries

    def _send(self, claimed: Sequence[Delivery], seconds: float, timeout: float) -> None:
        try:
            for start in range(0, len(claimed), _REQUEST_COUNT_MAX):
                self._request(claimed[start : start + _REQUEST_COUNT_MAX], seconds, timeout)
        finally:
            with self._extended:
                for delivery in claimed:
                    delivery.is_extending = False
                self._extended.notify_all()

    def _request(self, deliveries: Sequence[Delivery], seconds: float, timeout: float) -> None:
        progress = {d: d.progress for d in deliveries if d.has_new_progress and d.progress is not None}
        fields = {
            **self._consumer.identity,
            "ack_ids": [delivery.ack_id for delivery in deliveries],
            "lease_ms": round(seconds * 1000),
        }
        members = {name: to_json(value) for name, value in fields.items()}
        if progress:
            members["progress"] = join_object({d.ack_id: value for d, value in progress.items()})
        sent_at = monotonic()
        rejected: set[str] = set()
        cancelled: set[str] = set()
        try:
            self._consumer.requests.send("POST", "/consumer/extend", join_object(members), timeout=timeout)
        except SluiceError as error:
            if error.code != "LEASE_EXPIRED":
                if not error.retriable:
                    # A progress value that the cluster rejects must not fail the next extension too.
                    _mark_sent(progress)
                raise
            rejected.update(error.response.get("ack_ids", ()))
            cancelled.update(error.response.get("cancelled", ()))
        with self._extended:
            _mark_sent(progress)
            for delivery in deliveries:
                # A cancelled job keeps its lease, and so its key, until its handler has stopped.
                if delivery.ack_id in cancelled:
                    delivery.stop("cancelled")
                elif delivery.ack_id in rejected:
                    self.lose(delivery)
                    continue
                # A request with progress never shortens a lease.
                delivery.expires_at = max(sent_at + seconds, delivery.expires_at if progress else 0)


def _mark_sent(progress: dict[Delivery, bytes]) -> None:
    for delivery, value in progress.items():
        delivery.sent_progress = value
