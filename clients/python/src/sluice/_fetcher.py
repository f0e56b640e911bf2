from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ._clock import monotonic
from ._consumer import Consumer
from ._errors import SluiceError, log
from ._interrupt import Interrupt, Interrupted
from ._json import to_json
from ._requests import new_idempotency_key
from ._work_options import MESSAGES_MAX

_LONG_POLL_SECONDS = 20
_RECALL_SECONDS = 5


@dataclass(frozen=True, slots=True)
class Claim:
    """The terms on which a topic may fetch."""

    call_count: int
    #: Whether the request is a long poll.
    may_wait: bool
    #: Whether nothing else runs in the worker, so that it can receive a last attempt.
    is_alone: bool
    is_deferring: bool
    #: Whether a free slot waits for each call.
    has_slots: bool


@dataclass(frozen=True, slots=True)
class Fetched:
    messages: Sequence[Mapping[str, Any]]
    #: The monotonic time at which the leases may expire.
    expires_at: float
    #: Whether they have expired already, because the process was paused or the response was slow.
    is_stale: bool
    #: Whether it has a message that must run alone.
    has_isolated: bool
    #: Whether the cluster has withheld a message until the worker holds no others.
    last_attempt_waits: bool
    #: Whether it has withheld a job that a fetch with `starts_at_once` can receive without a drain.
    awaits_promise: bool
    #: The monotonic time at which the leases began.
    leased_at: float
    #: Whether it has as many messages as were requested, so that more are probably waiting.
    is_full: bool
    #: The deliveries per second to the group or to each key, if they are limited.
    rate_limit: float | None


class Fetcher:
    """Sends a worker's consume requests, one at a time."""

    def __init__(self, consumer: Consumer) -> None:
        self._consumer = consumer
        self._sent_at = 0.0
        self._stale_job_id: str | None = None
        self.interrupt = Interrupt()

    def fetch(self, claim: Claim) -> Fetched:
        """After the interrupt, the caller has to release the messages that it returns."""
        # Retries keep the key, so that a lost response costs no attempt.
        key = new_idempotency_key()
        count = min(claim.call_count * (self._consumer.settings.batch_size or 1), MESSAGES_MAX)
        fields = {
            "max_messages": count,
            "has_others": not claim.is_alone,
            "defer_last_attempts": claim.is_deferring,
        }
        consumer = self._consumer
        # In time order, a message whose slot another topic has taken cannot be released.
        starts_at_once = (
            consumer.promises_starts and claim.has_slots and (claim.is_alone or not consumer.is_time_ordered)
        )
        if starts_at_once:
            fields["starts_at_once"] = True
        wait = _LONG_POLL_SECONDS if claim.may_wait else 0
        try:
            response = self._consume(fields, key, wait, math.inf, self.interrupt)
        except Interrupted:
            response = self._recall(key)
        consumer.update(response)
        _report_skipped(response)

        messages = response["messages"]
        now = monotonic()
        leased_at = min(self._sent_at + response.get("waited_ms", 0) / 1000, now)
        expires_at = leased_at + consumer.lease
        stale_job_id = messages[0]["job_id"] if messages and expires_at <= now else None
        # On a link that is slower than the lease, a message always arrives expired. It is released once.
        if stale_job_id is not None and stale_job_id == self._stale_job_id:
            stale_job_id, expires_at = None, now + consumer.lease
        self._stale_job_id = stale_job_id
        has_fragile = response.get("avoid_prefetch", False)
        has_withheld = response.get("last_attempt_waits", False)
        awaits_promise = has_withheld and has_fragile and not (starts_at_once or consumer.is_time_ordered)
        return Fetched(
            messages,
            expires_at,
            is_stale=stale_job_id is not None,
            # A fragile job has the same mark, but only one whose lease expired may have crashed a process.
            has_isolated=any(
                one.get("last_attempt") and (not has_fragile or one.get("previous_lease_expired"))
                for one in messages
            ),
            last_attempt_waits=has_withheld and not awaits_promise,
            awaits_promise=awaits_promise,
            leased_at=leased_at,
            is_full=len(messages) == count,
            rate_limit=response.get("rate_limit") or response.get("key_rate_limit"),
        )

    def _recall(self, key: str) -> Mapping[str, Any]:
        """Retries an abandoned request, which makes the cluster requeue what it had leased to it."""
        try:
            return self._consume({"max_messages": 1, "has_others": True}, key, 0, _RECALL_SECONDS, None)
        except SluiceError:
            return {"messages": []}

    def _consume(
        self, fields: Mapping[str, object], key: str, wait: int, timeout: float, interrupt: Interrupt | None
    ) -> Mapping[str, Any]:
        body = {
            **self._consumer.identity,
            **fields,
            "wait_ms": wait * 1000,
            "share_last_attempts": True,
            "worker": self._consumer.settings.worker_name,
        }
        self._sent_at = monotonic()
        return self._consumer.requests.send(
            "POST",
            "/consumer/consume",
            to_json(body),
            timeout=timeout,
            wait=wait,
            idempotency_key=key,
            interrupt=interrupt,
            on_retry=self._on_retry,
        )

    def _on_retry(self, error: SluiceError) -> None:
        self._sent_at = monotonic()
        # The retry does not report them again.
        _report_skipped(error.response)


def _report_skipped(response: Mapping[str, Any]) -> None:
    for partition, count in response.get("skipped", {}).items():
        log.warning("%d messages of %s were deleted before the group received them.", count, partition)
