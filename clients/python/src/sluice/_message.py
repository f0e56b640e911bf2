from __future__ import annotations

import threading
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Protocol

from ._content import Content
from ._delivery import Delivery
from ._encoding import Encoding
from ._errors import SluiceError
from ._settlement import ACK, DISCARD, Result, Settlement, nack_for
from ._time import DAY, Duration, from_epoch_ms, to_ms, to_seconds

_PROGRESS_BYTES_MAX = 1024
_NO_RESULT: Any = object()


class Extender(Protocol):
    def extend(self, deliveries: Sequence[Delivery], seconds: float) -> None: ...


class Settler(Protocol):
    def add(
        self, delivery: Delivery, settlement: Settlement, result: Result | None = None, outcome: object = None
    ) -> None: ...


@dataclass(frozen=True, slots=True)
class MessageOwner:
    """The parts of a worker that its messages use."""

    topic: str
    group: str
    lock: threading.RLock
    leases: Extender
    settlements: Settler
    encoding: Encoding


class Message(Content):
    """
    A message that a handler receives. Any thread can use it.

    The first `ack`, `nack` or `release` decides, and later ones do nothing. They are sent in the background.
    """

    __slots__ = ("_delivery", "_owner")

    def __init__(self, fields: Mapping[str, Any], delivery: Delivery, owner: MessageOwner) -> None:
        self._fields = fields
        self._delivery = delivery
        self._owner = owner

    def __repr__(self) -> str:
        return f"Message(job_id={self.job_id!r}, key={self.key!r}, delivery_count={self.delivery_count})"

    @property
    def topic(self) -> str:
        return self._owner.topic

    @property
    def group(self) -> str:
        """The consumer group that has received the message. `job(message)` refers to this group's job."""
        return self._owner.group

    @property
    def partition(self) -> str:
        return str(self._fields["partition"])

    @property
    def offset(self) -> int:
        return int(self._fields["offset"])

    @property
    def timestamp(self) -> datetime:
        return from_epoch_ms(self._fields["timestamp"])

    @property
    def job_id(self) -> str:
        return self._delivery.job_id

    @property
    def receipt_id(self) -> str:
        """The job id that `publish` returned. It differs from `job_id` for a delayed or outbox message."""
        return self._fields.get("receipt_id") or self.job_id

    @property
    def delivery_count(self) -> int:
        """1 for the first attempt."""
        return self._delivery.count

    @property
    def max_deliveries(self) -> int:
        """The job's own limit of attempts, or else its group's."""
        return self._delivery.max_deliveries

    @property
    def priority(self) -> int:
        return int(self._fields.get("priority", 0))

    @property
    def is_last_attempt(self) -> bool:
        """Whether no attempt follows a failure now: none is left, or the retry would miss the deadline."""
        return self._delivery.is_last

    @property
    def previous_lease_expired(self) -> bool:
        """Whether the previous attempt ended because its lease expired, as when its worker crashed."""
        return bool(self._fields.get("previous_lease_expired"))

    @property
    def is_late(self) -> bool:
        """With `order="time"`: whether messages with later timestamps were already delivered."""
        return bool(self._fields.get("late"))

    @property
    def stopping(self) -> threading.Event:
        """
        Set when the job is cancelled, its lease is lost, or `handler_timeout` or `shutdown_timeout` expires.

        If the handler has read this property, returning after that does not acknowledge the message.
        """
        with self._owner.lock:
            return self._delivery.watch()

    def ack(self, *, result: object = _NO_RESULT, discard: bool = False) -> None:
        """
        Finishes the message before the handler returns, which lets the next one with its key start.

        With `discard`, the job is `unknown` at once, but `Job.result` still works for up to a minute.
        """
        if not isinstance(discard, bool):
            raise TypeError(f"discard must be True or False, not {discard!r}")
        encoded = None if result is _NO_RESULT else Result.of(result, self._owner.encoding)
        settlement = DISCARD if discard else ACK
        self._owner.settlements.add(self._delivery, settlement, encoded, None if encoded is None else result)

    def nack(self, error: BaseException | str | None = None, *, delay: Duration | None = None) -> None:
        """Fails the attempt. `delay` replaces the group's retry delay."""
        if not isinstance(error, BaseException | str | None):
            raise TypeError(f"error must be an exception or a str, not {error!r}")
        delay_ms = None if delay is None else to_ms(delay, "delay", high=DAY)
        self._owner.settlements.add(self._delivery, nack_for(error, delay_ms), None, error)

    def release(self, *, delay: Duration = 0) -> None:
        """Requeues the message, or postpones it by `delay`, without using an attempt."""
        settlement = Settlement("release", to_ms(delay, "delay", high=DAY) or None)
        self._owner.settlements.add(self._delivery, settlement)

    def extend(self, lease: Duration) -> None:
        """
        Extends the lease to at least `lease` from now, and waits for the response.

        It can raise LEASE_EXPIRED or JOB_CANCELLED.
        """
        delivery = self._delivery
        self._owner.leases.extend([delivery], to_seconds(lease, "lease", high=DAY))
        if delivery.stop_reason == "cancelled":
            delivery.is_watched = True
            raise SluiceError("JOB_CANCELLED", f"Job {self.job_id} was cancelled.")
        if delivery.state != "open":
            raise SluiceError("LEASE_EXPIRED", f"This worker no longer holds job {self.job_id}.")

    def progress(self, value: object) -> None:
        """Reports JSON of up to 1 KiB. The newest value is sent once a second, and when the attempt ends."""
        encoded = self._owner.encoding.to_json(value, "the progress", _PROGRESS_BYTES_MAX)
        with self._owner.lock:
            self._delivery.report(encoded)


def is_running(message: Message) -> bool:
    """Whether the message's job cannot finish until its handler in this process settles it."""
    return message._delivery.state == "open"
