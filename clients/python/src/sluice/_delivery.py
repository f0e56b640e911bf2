from __future__ import annotations

import math
import threading
from collections.abc import Mapping
from typing import Any, Literal

from ._clock import monotonic
from ._settlement import Settlement

StopReason = Literal["cancelled", "lost", "timeout", "shutdown"]


class _Stopping(threading.Event):
    """A plain event is always true, so `if message.stopping: return` would skip every job."""

    def __bool__(self) -> bool:
        return self.is_set()


class Delivery:
    """
    The state of one attempt at a message. The worker's lock guards it.

        open --> settled: an ack, nack or release is pending, queued or sent
          `----> lost: the lease has expired, and nothing is sent
    """

    __slots__ = (
        "_stopping",
        "ack_id",
        "count",
        "expires_at",
        "fields",
        "is_extending",
        "is_watched",
        "job_id",
        "last_from",
        "max_deliveries",
        "outcome",
        "progress",
        "sent_progress",
        "settlement",
        "start_by",
        "state",
        "stop_reason",
    )

    def __init__(
        self, fields: Mapping[str, Any], expires_at: float, leased_at: float, max_deliveries: int
    ) -> None:
        self.fields = fields
        self.ack_id: str = fields["ack_id"]
        self.job_id: str = fields["job_id"]
        self.count: int = fields["delivery_count"]
        self.max_deliveries: int = fields.get("max_deliveries", max_deliveries)
        #: The monotonic time from which no attempt follows a failure. It is never too early.
        self.last_from = math.inf
        if self.count >= self.max_deliveries:
            self.last_from = -math.inf
        elif "retry_delay_ms" in fields:
            self.last_from = monotonic() + (fields["expires_in_ms"] - fields["retry_delay_ms"]) / 1000
        self.state: Literal["open", "settled", "lost"] = "open"
        self.settlement: Settlement | None = None
        #: The handler's result or error, if the client has a hook for it.
        self.outcome: object = None
        #: The monotonic time at which the lease may expire.
        self.expires_at = expires_at
        #: The monotonic time from which the job must not start.
        self.start_by: float = leased_at + fields.get("expires_in_ms", math.inf) / 1000
        self.is_extending = False
        #: The newest progress as JSON, and the newest that the cluster has received.
        self.progress: bytes | None = None
        self.sent_progress: bytes | None = None
        self.stop_reason: StopReason | None = None
        #: Whether the handler can notice `stop_reason`.
        self.is_watched = False
        self._stopping: threading.Event | None = None

    @property
    def is_last(self) -> bool:
        return monotonic() >= self.last_from

    @property
    def may_have_stopped(self) -> bool:
        """Whether the handler may have returned early, so that its return does not prove success."""
        return self.is_watched and self.stop_reason is not None

    @property
    def has_new_progress(self) -> bool:
        return self.progress is not self.sent_progress

    def report(self, progress: bytes) -> None:
        if self.state == "open":
            self.progress = progress
            # An unchanged value is sent too, because the response reports a cancellation.
            self.sent_progress = None

    def watch(self) -> threading.Event:
        self.is_watched = True
        if self._stopping is None:
            self._stopping = _Stopping()
            if self.stop_reason is not None:
                self._stopping.set()
        return self._stopping

    def stop(self, reason: StopReason) -> None:
        self.stop_reason = self.stop_reason or reason
        if self._stopping is not None:
            self._stopping.set()
