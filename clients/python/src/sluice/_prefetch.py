from __future__ import annotations

from collections import deque

from ._clock import monotonic

#: Half of the time after which the worker command releases a job that waits for a process.
_WINDOW_SECONDS = 0.05


class Prefetch:
    """Sizes the prefetch to what the handlers have just finished, so that slow ones get none."""

    def __init__(self, calls_max: int) -> None:
        self._ended_at: deque[float] = deque(maxlen=calls_max)

    def finished(self, started_at: float) -> None:
        if (now := monotonic()) - started_at < _WINDOW_SECONDS:
            self._ended_at.append(now)

    @property
    def call_count(self) -> int:
        before = monotonic() - _WINDOW_SECONDS
        while self._ended_at and self._ended_at[0] < before:
            self._ended_at.popleft()
        return len(self._ended_at)
