from __future__ import annotations

import threading
from collections.abc import Callable, Sequence
from contextlib import suppress

from ._clock import monotonic
from ._consumer import Consumer
from ._delivery import Delivery
from ._errors import SluiceError, log
from ._interrupt import Interrupt
from ._json import join_object, to_json
from ._leases import Leases
from ._outcome_hooks import OutcomeHooks
from ._pending_nacks import PendingNack
from ._settlement import STALL, Result, Settlement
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
        self.pending: dict[Delivery, PendingNack] = {}


class Settlements:
    """Sends acks, nacks and releases. Those that accumulate during one request are batched into the next."""

    def __init__(
        self,
        consumer: Consumer,
        leases: Leases,
        lock: threading.RLock,
        on_sent: Callable[[], None],
        hooks: OutcomeHooks | None,
    ) -> None:
        self._hooks = hooks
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

    def add(
        self, delivery: Delivery, settlement: Settlement, result: Result | None = None, outcome: object = None
    ) -> None:
        """
        `outcome` is the handler's result or error.

        If the delivery is already settled or lost, it only adds an error to a pending nack.
        """
        with self._lock:
            if delivery.state != "open":
                if settlement.error is not None and self._send_pending(delivery, settlement):
                    delivery.outcome = outcome
                return
            delivery.state = "settled"
            if settlement.is_crash:
                settlement = self._interrupted(delivery, settlement)
            if (
                delivery.may_have_stopped
                and settlement.action in ("ack", "nack")
                and not settlement.dead_letter
            ):
                if delivery.stop_reason == "shutdown":
                    settlement = SHUTDOWN
                elif settlement.action == "ack":
                    settlement = _CANCELLED
            if settlement is SHUTDOWN:
                settlement = self._interrupted(delivery, settlement)
            delivery.settlement = settlement
            if settlement.action != "ack":
                result = None
            elif result is None and delivery.progress is not None:
                result = Result()
            if self._hooks is not None:
                delivery.outcome = None if settlement is SHUTDOWN else outcome
                if settlement.action == "ack" and result is None and self._hooks.needs_attempt(delivery):
                    result = Result()
            if settlement.action != "nack":
                self._enqueue(self._ordinary, delivery, settlement, result)
                return
            is_exhausted = self._consumer.is_exhausted(delivery)
            lane = self._final if is_exhausted or settlement.dead_letter else self._ordinary
            if settlement.is_bare_nack:
                lane.pending[delivery] = PendingNack.of(
                    delivery, settlement.delay_ms, is_exhausted=is_exhausted
                )
                lane.queued.notify()
            else:
                self._enqueue(lane, delivery, settlement, None)

    def finish(self, deliveries: Sequence[Delivery]) -> None:
        """Sends the pending nacks of a handler that has ended. It needs the lock."""
        if self._ordinary.pending or self._final.pending:
            for delivery in deliveries:
                self._send_pending(delivery, None)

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

    def _interrupted(self, delivery: Delivery, nack: Settlement) -> Settlement:
        """Ends an attempt that a crash or a stop has interrupted, with a stall if the job has one left."""
        if "stalls_left" not in delivery.fields or delivery.stop_reason == "cancelled":
            return nack
        if self._consumer.survives_expiry(delivery):
            return STALL
        # Unlike a last expiry, a nack stores the reason, and calls `on_failed`. Only a crash is final.
        return nack._replace(dead_letter=True) if nack.is_crash else nack

    def _enqueue(
        self, lane: _Lane, delivery: Delivery, settlement: Settlement, result: Result | None
    ) -> None:
        lane.queues.setdefault((settlement, result is not None), []).append((delivery, result))
        self.count += 1
        self.added_at = monotonic()
        lane.queued.notify()

    def _send_pending(self, delivery: Delivery, failure: Settlement | None) -> bool:
        """Returns whether the delivery had a pending nack."""
        for lane in (self._ordinary, self._final):
            if (pending := lane.pending.pop(delivery, None)) is not None:
                delivery.settlement = pending.finish(failure)
                self._enqueue(lane, delivery, delivery.settlement, None)
                return True
        return False

    def _send_due(self, lane: _Lane) -> float | None:
        """Returns the seconds until the lane's next pending nack is due."""
        now = monotonic()
        for delivery in [delivery for delivery, pending in lane.pending.items() if pending.due_at <= now]:
            self._send_pending(delivery, None)
        return min((pending.due_at - now for pending in lane.pending.values()), default=None)

    def _drain(self, lane: _Lane) -> None:
        while True:
            with self._lock:
                if self._is_closed:
                    return
                seconds = self._send_due(lane) if lane.pending else None
                if not lane.queues:
                    lane.queued.wait(seconds)
                    continue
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
                    if self._hooks is not None:
                        self._hooks.confirm(settlement, _accepted(entries, error), None)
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
        del fields["is_crash"]
        if action == "nack" and self._consumer.settings.skips_backoff:
            fields["delay_ms"] = settlement.delay_ms or 0
        members = {name: to_json(value) for name, value in fields.items() if value is not None}
        if results := {delivery.ack_id: result for delivery, result in entries if result}:
            members["results"] = join_object({id: r.json for id, r in results.items() if r.json})
            if problems := {id: r.problem for id, r in results.items() if r.problem}:
                members["result_errors"] = to_json(problems)
        sent_at = monotonic()
        requests = self._consumer.requests
        # During an outage, the timeouts of the queued requests must not add up.
        timeout = max(self.added_at + requests.timeout - sent_at, min(requests.timeout, _TIMEOUT_SECONDS_MIN))
        path = f"/consumer/{action}"
        response = requests.send(
            "POST", path, join_object(members), timeout=timeout, interrupt=self._interrupt
        )
        for delivery, result in entries:
            if result and result.problem:
                log.error("Job %s has completed without its result: %s", delivery.job_id, result.problem)
            # The cluster confirms the ack of a finished message, even if it finished as a dead letter.
            is_final = not self._consumer.survives_expiry(delivery)
            if action == "ack" and is_final and delivery.expires_at <= sent_at:
                log.warning("Job %s outlasted its last lease, and may be a dead letter.", delivery.job_id)
        if self._hooks is not None:
            self._hooks.confirm(settlement, entries, response)


def _accepted(entries: Sequence[_Entry], error: SluiceError) -> Sequence[_Entry]:
    """Returns the entries for which a failed request has taken effect."""
    if error.code != "LEASE_EXPIRED" or "ack_ids" not in error.response:
        return ()
    rejected = set(error.response["ack_ids"])
    return [entry for entry in entries if entry[0].ack_id not in rejected]


def _report(settlement: Settlement, entries: Sequence[_Entry], error: SluiceError) -> None:
    is_expired = error.code == "LEASE_EXPIRED"
    # A message whose lease has expired is already available to others, which is all that a release does.
    if is_expired and settlement.action in ("release", "extend") and not settlement.delay_ms:
        return
    count = len(error.response.get("ack_ids", entries) if is_expired else entries)
    log.warning(
        "The %s of %d messages failed, so they may be redelivered: %s", settlement.action, count, error
    )
