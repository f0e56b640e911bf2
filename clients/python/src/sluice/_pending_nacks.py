from __future__ import annotations

import math
from typing import NamedTuple

from ._clock import monotonic
from ._delivery import Delivery
from ._settlement import Settlement

#: The longest wait for the handler's end. A handler may continue for a long time.
_WAIT_SECONDS_MAX = 5
#: The most that the wait may add to the time until a retry.
_LATENESS_SECONDS_MAX = 0.5
#: The same limit, as a fraction of the time between the retry and the job's deadline.
_LATENESS_SHARE_MAX = 0.1


class PendingNack(NamedTuple):
    """
    A nack without an error. It waits for its handler to end, because the cluster cannot add an error later.

    It waits for longer than a moment only if no retry follows, or if its own delay makes up for the wait.
    """

    delay_ms: int | None
    #: These two times are monotonic.
    nacked_at: float
    due_at: float
    lateness_ms: int

    @classmethod
    def of(cls, delivery: Delivery, delay_ms: int | None, *, is_exhausted: bool) -> PendingNack:
        now, delay = monotonic(), (delay_ms or 0) / 1000
        slack = delivery.start_by - now - delay
        if delay_ms is None:
            slack = min(slack, delivery.last_from - now)
        lateness = max(min(slack * _LATENESS_SHARE_MAX, _LATENESS_SECONDS_MAX), 0.001)
        if is_exhausted or (delay_ms is None and delivery.is_last):
            lateness = _WAIT_SECONDS_MAX
        return cls(delay_ms, now, now + min(max(lateness, delay), _WAIT_SECONDS_MAX), round(lateness * 1000))

    def finish(self, failure: Settlement | None) -> Settlement:
        """The nack has decided about the retry, so `failure` only describes it."""
        delay_ms = self.delay_ms
        if delay_ms is not None:
            waited_ms = (min(monotonic(), self.due_at) - self.nacked_at) * 1000
            # Whole steps are deducted, because only nacks with the same delay share a request.
            steps = max(math.ceil(waited_ms / self.lateness_ms) - 1, 0)
            delay_ms = max(delay_ms - steps * self.lateness_ms, 0)
        error, stack = (None, None) if failure is None else (failure.error, failure.stack)
        return Settlement("nack", delay_ms, error, stack)
