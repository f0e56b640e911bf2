from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress

from ._consumer import Consumer
from ._delivery import Delivery
from ._errors import SluiceError, log
from ._interrupt import Interrupt
from ._json import join_object, to_json
from ._leases import Leases
from ._settlement import Result, Settlement
from ._work_options import MESSAGES_MAX

#: Half of a read manager's limit for a request.
_RESULTS_BYTES_MAX = 512 * 1024
#: What a result adds to a request beyond its JSON: its ack id twice, or a problem.
_RESULT_OVERHEAD_BYTES = 300
_TIMEOUT_SECONDS_MIN = 2
_REJECTIONS = ("INVALID_REQUEST", "MALFORMED_JSON", "PAYLOAD_TOO_LARGE")

_CANCELLED = Settlement("nack", error="The handler stopped, because the job was cancelled.")
SHUTDOWN = Settlement("nack", delay_ms=0, error="The worker shut down before the handler had finished.")

_Entry = tuple[Delivery, Result | None]


class _Lane:
    """The settlements that one thread sends."""

    def __init__(self, lock: threading.RLock) -> None:
        self.queued = threading.Condition(lock)
        #: The key also says whether the entries have results, because a request stores all outcomes or none.
        self.queues: dict[tuple[Settlement, bool], list[_Entry]] = {}


class Settlements:
    """Sends acks, nacks and releases. Those that accumulate during one request are batched into the next."""

    def __init__(
        self, consumer: Consumer, leases: Leases, lock: threading.RLock, on_sent: Callable[[], None]
    ) -> None:
        self._consumer = consumer
        self._leases = leases
        self._on_sent = on_sent
        self._lock = lock
        self._ordinary = _Lane(lock)
        #: A final nack waits for its dead letter, so it must not hold back the others.
        self._final = _Lane(lock)
        self._is_closed = False
        self._interrupt = Interrupt()
        #: The number of deliveries that are queued or in flight.
        self.count = 0
        #: The monotonic time at which the newest was queued.
        self.added_at = 0.0

    def add(self, delivery: Delivery, settlement: Settlement, result: Result | None = None) -> None:
        """Does nothing if the delivery is already settled or lost."""
        with self._lock:
            if delivery.state != "open":
                return
            delivery.state = "settled"
            if delivery.may_have_stopped and settlement.action != "release" and not settlement.dead_letter:
                if delivery.stop_reason == "shutdown":
                    settlement = SHUTDOWN
                elif settlement.action == "ack":
                    settlement = _CANCELLED
            delivery.settlement = settlement
            if settlement.action != "ack":
                result = None
            elif result is None and delivery.progress is not None:
                result = Result()
            is_exhausted = delivery.count >= self._consumer.max_deliveries
            is_final = settlement.action == "nack" and (is_exhausted or settlement.dead_letter)
            lane = self._final if is_final else self._ordinary
            lane.queues.setdefault((settlement, result is not None), []).append((delivery, result))
            self.count += 1
            self.added_at = time.monotonic()
            lane.queued.notify()

    def close(self) -> None:
        """Abandons what has not been sent."""
        self._interrupt.set()
        with self._lock:
            self._is_closed = True
            self._ordinary.queued.notify()
            self._final.queued.notify()

    def run(self) -> None:
        self._drain(self._ordinary)

    def run_final(self) -> None:
        self._drain(self._final)

    def _drain(self, lane: _Lane) -> None:
        while True:
            with self._lock:
                lane.queued.wait_for(lambda: lane.queues or self._is_closed)
                if self._is_closed:
                    return
                key = next(iter(lane.queues))
                entries = lane.queues.pop(key)
            self._settle(key[0], entries)
            with self._lock:
                self.count -= len(entries)
                self._on_sent()

    def _settle(self, settlement: Settlement, entries: Sequence[_Entry]) -> None:
        deliveries = [delivery for delivery, _ in entries]
        if reporting := [delivery for delivery in deliveries if delivery.has_new_progress]:
            # What fails this request also fails the next, which reports it.
            with suppress(SluiceError):
                self._leases.extend(reporting, is_brief=True)
        if settlement.action != "ack":
            # An extension that arrived later would replace the delay.
            self._leases.remove(deliveries)
            self._leases.await_extensions(deliveries)
        self._send(settlement, entries)
        # An ack's lease is extended until now, so that a slow ack causes no redelivery.
        self._leases.remove(deliveries)

    def _send(self, settlement: Settlement, entries: Sequence[_Entry]) -> None:
        """Halves a request that is too large, or whose results the cluster or a proxy rejects."""
        size = sum(len(result.json or b"") + _RESULT_OVERHEAD_BYTES for _, result in entries if result)
        if size <= _RESULTS_BYTES_MAX and len(entries) <= MESSAGES_MAX:
            try:
                self._request(settlement, entries)
                return
            except SluiceError as error:
                if error.code not in _REJECTIONS or not any(result and result.json for _, result in entries):
                    _report(settlement, entries, error)
                    return
                if len(entries) == 1:
                    self._send(settlement, [(entries[0][0], Result.invalid(error.message))])
                    return
        half = len(entries) // 2
        self._send(settlement, entries[:half])
        self._send(settlement, entries[half:])

    def _request(self, settlement: Settlement, entries: Sequence[_Entry]) -> None:
        fields = {
            **self._consumer.identity,
            **settlement._asdict(),
            "ack_ids": [d.ack_id for d, _ in entries],
        }
        action = fields.pop("action")
        members = {name: to_json(value) for name, value in fields.items() if value is not None}
        if results := {delivery.ack_id: result for delivery, result in entries if result}:
            members["results"] = join_object({id: r.json for id, r in results.items() if r.json})
            if problems := {id: r.problem for id, r in results.items() if r.problem}:
                members["result_errors"] = to_json(problems)
        sent_at = time.monotonic()
        requests = self._consumer.requests
        # During an outage, the timeouts of the queued requests must not add up.
        timeout = max(self.added_at + requests.timeout - sent_at, min(requests.timeout, _TIMEOUT_SECONDS_MIN))
        path = f"/consumer/{action}"
        requests.send("POST", path, join_object(members), timeout=timeout, interrupt=self._interrupt)
        for delivery, result in entries:
            if result and result.problem:
                log.error("Job %s has completed without its result: %s", delivery.job_id, result.problem)
            # The cluster confirms the ack of a finished message, even if it finished as a dead letter.
            is_final = delivery.count >= self._consumer.max_deliveries
            if action == "ack" and is_final and delivery.expires_at <= sent_at:
                log.warning("Job %s outlasted its last lease, and may be a dead letter.", delivery.job_id)


def _report(settlement: Settlement, entries: Sequence[_Entry], error: SluiceError) -> None:
    is_expired = error.code == "LEASE_EXPIRED"
    # A message whose lease has expired is already available to others, which is all that a release does.
    if is_expired and settlement.action == "release" and not settlement.delay_ms:
        return
    count = len(error.response.get("ack_ids", entries) if is_expired else entries)
    log.warning(
        "The %s of %d messages failed, so they may be redelivered: %s", settlement.action, count, error
    )
