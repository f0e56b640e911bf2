from __future__ import annotations

import queue
from collections.abc import Callable

from ._call import Call
from ._errors import SluiceError
from ._leases import Leases


class LateCalls:
    """Extends the leases of calls that were too late to begin, because the response reports cancellations."""

    def __init__(self, leases: Leases, on_checked: Callable[[Call, bool], None]) -> None:
        """`on_checked` also receives whether the cluster has responded."""
        self._leases = leases
        self._on_checked = on_checked
        self._calls: queue.SimpleQueue[Call | None] = queue.SimpleQueue()

    def add(self, call: Call) -> None:
        self._calls.put(call)

    def close(self) -> None:
        self._calls.put(None)

    def run(self) -> None:
        while True:
            taken = [self._calls.get(), *(self._calls.get() for _ in range(self._calls.qsize()))]
            calls = [call for call in taken if call is not None]
            if len(calls) < len(taken):
                return
            try:
                self._leases.extend([one for call in calls for one in call.deliveries], is_brief=True)
                is_checked = True
            except SluiceError:
                is_checked = False
            for call in calls:
                self._on_checked(call, is_checked)
