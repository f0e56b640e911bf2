from __future__ import annotations

import math
import threading
from collections.abc import Callable, Set
from dataclasses import dataclass, field

from ._call import Call
from ._clock import monotonic
from ._fetcher import Claim, Fetched
from ._isolation import Isolation

#: How long slots stay set aside for a fetch, whose topic may be unavailable.
_RESERVE_SECONDS = 1


@dataclass(eq=False, slots=True)
class Share:
    """One topic's use of the slots."""

    is_settling: Callable[[], bool]
    calls: set[Call] = field(default_factory=set)
    has_backlog: bool = True
    reserved_count: int = 0
    reserved_until: float = 0


class Slots:
    """
    Shares threads or processes among topics, so that together they fetch only what can start.

    The topics take turns. One with a backlog reserves free slots, and fetches without waiting. An empty one
    long-polls without a reservation, or idle topics would occupy every slot. Its messages can therefore
    arrive when no slot is free, and are then released.

    Every method except `resize` needs the lock, which is also that of the topics' workers.
    """

    def __init__(self, size: int) -> None:
        self.lock = threading.RLock()
        self.changed = threading.Condition(self.lock)
        self._size = size
        self._shares: list[Share] = []
        #: The topics that want to fetch, in the order of their turns.
        self._queue: list[Share] = []
        self._isolation = Isolation()

    def join(self, is_settling: Callable[[], bool]) -> Share:
        self._shares.append(Share(is_settling))
        return self._shares[-1]

    def resize(self, change: int) -> None:
        with self.changed:
            self._size += change
            self.changed.notify_all()

    @property
    def size(self) -> int:
        return self._size

    def free_count(self, ahead_count: int = 0) -> int:
        """`ahead_count` is the number of calls that may wait for a slot."""
        now = monotonic()
        reserved = sum(share.reserved_count for share in self._shares if now < share.reserved_until)
        return max(self._size + ahead_count - reserved - sum(len(share.calls) for share in self._shares), 0)

    @property
    def is_contended(self) -> bool:
        return bool(self._queue)

    def claim(self, share: Share, wanted_count: int, ahead_count: int = 0) -> Claim | None:
        """Returns `None` until the topic may fetch. A `wanted_count` of 0 gives up its turn."""
        now, running = monotonic(), self._running
        is_idle = not running and not any(one.is_settling() for one in self._shares)
        if not (wanted_count and self._isolation.may_fetch(now, share, running, is_idle=is_idle)):
            self._leave_queue(share)
            return None
        if share not in self._queue:
            self._queue.append(share)
        if self._queue[0] is not share or not (free_count := self.free_count(ahead_count)):
            return None
        is_only = len(self._shares) == 1
        may_wait = is_only or not share.has_backlog
        if not may_wait:
            free_count = math.ceil(free_count / sum(one.has_backlog for one in self._queue))
            share.reserved_count, share.reserved_until = min(wanted_count, free_count), now + _RESERVE_SECONDS
        self._leave_queue(share)
        # During a long poll, another topic could start a handler.
        is_alone = is_idle and (is_only or self._isolation.next is share)
        return Claim(
            min(wanted_count, free_count),
            may_wait,
            is_alone,
            self._isolation.is_deferring(running),
            has_slots=not ahead_count and (is_only or not may_wait),
        )

    def accept(self, share: Share, claim: Claim, fetched: Fetched) -> bool:
        """Ends a claim, and returns whether its messages may start."""
        isolation = self._isolation
        is_disturbed = fetched.has_isolated and claim.is_alone and bool(self._running)
        may_start = isolation.may_start(share) and not is_disturbed
        if claim.is_alone and isolation.next is share:
            isolation.end_drain()
        if may_start and fetched.has_isolated:
            isolation.hold()
        if fetched.last_attempt_waits and not claim.is_deferring:
            isolation.drain(monotonic(), share)
        share.reserved_count = 0
        share.has_backlog = fetched.is_full or fetched.last_attempt_waits or fetched.awaits_promise
        self.changed.notify_all()
        return may_start

    @property
    def _running(self) -> Set[Call]:
        first, *others = self._shares
        return first.calls.union(*(share.calls for share in others)) if others else first.calls

    def _leave_queue(self, share: Share) -> None:
        if share in self._queue:
            self._queue.remove(share)
            if self._queue:
                self.changed.notify_all()
