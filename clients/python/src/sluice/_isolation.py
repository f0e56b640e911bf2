from __future__ import annotations

from collections.abc import Set

_FIRST_DRAIN_SECONDS = 2
_DRAIN_SECONDS_MAX = 600


class Isolation:
    """
    Runs a message that the cluster marks with `last_attempt` alone, because a crash would dead-letter it.

    The worker first drains: it stops fetching from all its topics until it holds nothing. If that times out,
    it resumes fetching, defers such messages until the slow handlers have finished, and doubles the next
    timeout.
    """

    def __init__(self) -> None:
        #: The topic that fetches alone once the worker has drained.
        self.next: object = None
        self._is_holding = False
        self._drain_until = 0.0
        self._drain_seconds = _FIRST_DRAIN_SECONDS
        self._slow: set[object] = set()

    def hold(self) -> None:
        """Records that the worker has received a last attempt."""
        self._is_holding = True

    def drain(self, now: float, topic: object) -> None:
        """Records that a last attempt waits for an idle worker."""
        if self.next is None:
            self.next, self._drain_until = topic, now + self._drain_seconds

    def end_drain(self) -> None:
        self.next, self._drain_seconds = None, _FIRST_DRAIN_SECONDS

    def may_fetch(self, now: float, topic: object, running: Set[object], *, is_idle: bool) -> bool:
        if is_idle:
            self._is_holding = False
            if topic is self.next:
                return True
        if self.next is not None and now >= self._drain_until:
            self._slow, self.next = set(running), None
            if running:
                self._drain_seconds = min(2 * self._drain_seconds, _DRAIN_SECONDS_MAX)
        return not self._is_holding and self.next is None

    def may_start(self, topic: object) -> bool:
        return not self._is_holding and self.next in (None, topic)

    def is_deferring(self, running: Set[object]) -> bool:
        self._slow = {call for call in self._slow if call in running}
        return bool(self._slow)
