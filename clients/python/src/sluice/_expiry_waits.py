from __future__ import annotations

import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ._consumer import Consumer
from ._delivery import Delivery
from ._errors import SluiceError
from ._interrupt import Interrupt
from ._json import to_json

_WAITS_MAX = 1000
_JOBS_PER_REQUEST = 100
#: New jobs and a stop are noticed between two requests.
_POLL_SECONDS = 1
_RETRY_SECONDS = 2
#: A job passes through these before its dead letter is stored.
_EXPIRING_STATES = ("retrying", "waiting", "active")


@dataclass(eq=False, slots=True)
class _Wait:
    delivery: Delivery
    on_end: Callable[[bool], None]
    version: str | None = None


class ExpiryWaits:
    """Waits for nacked jobs that get no retry, but fail only at their deadline."""

    def __init__(self, consumer: Consumer, lock: threading.RLock) -> None:
        self._consumer = consumer
        self._changed = threading.Condition(lock)
        self._waits: set[_Wait] = set()
        self._interrupt = Interrupt()
        self._is_stopping = False
        self._is_closed = False

    def __len__(self) -> int:
        return len(self._waits)

    def add(self, delivery: Delivery, on_end: Callable[[bool], None]) -> None:
        """Calls `on_end` with the lock, and with whether the job has failed."""
        with self._changed:
            self._waits.add(_Wait(delivery, on_end))
            self._changed.notify()

    def stop(self) -> None:
        """From now on, a wait ends as soon as its job's status has been read."""
        self._is_stopping = True

    def close(self) -> None:
        self._interrupt.set()
        with self._changed:
            self._is_closed = True
            self._waits.clear()
            self._changed.notify()

    def run(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._waits or self._is_closed)
                if self._is_closed:
                    return
                waits = sorted(self._waits, key=lambda wait: wait.delivery.start_by)
            kept_count = 0 if self._is_stopping else _WAITS_MAX
            for at in range(0, len(waits), _JOBS_PER_REQUEST):
                self._read(waits[at : at + _JOBS_PER_REQUEST])
            for wait in waits[kept_count:]:
                self._end(wait, has_failed=False)
            if kept_count and (first := [wait for wait in waits[:_JOBS_PER_REQUEST] if wait in self._waits]):
                self._poll(first, _POLL_SECONDS)

    def _read(self, waits: Sequence[_Wait]) -> None:
        """A response may have only some of the changes."""
        while waits and (changed := self._poll(waits, 0)):
            waits = [wait for wait in waits if wait not in changed]

    def _poll(self, waits: Sequence[_Wait], seconds: int) -> set[_Wait]:
        """Returns the waits whose jobs have changed."""
        settings = self._consumer.settings
        jobs = [{"job_id": w.delivery.job_id, **({"version": w.version} if w.version else {})} for w in waits]
        try:
            response = self._consumer.requests.send(
                "POST",
                f"/topics/{settings.topic}/job-changes",
                to_json({"group": settings.group, "jobs": jobs, "wait_ms": seconds * 1000}),
                timeout=_RETRY_SECONDS,
                wait=seconds,
                interrupt=self._interrupt,
            )
        except SluiceError as error:
            if error.retriable:
                self._interrupt.sleep(seconds)
            else:
                for wait in waits:
                    self._end(wait, has_failed=False)
            return set()
        changes = {waits[change["index"]]: change["job"] for change in response["changes"]}
        for wait, job in changes.items():
            wait.version = job["version"]
            if job["state"] not in _EXPIRING_STATES:
                self._end(wait, has_failed=_has_failed(job, wait.delivery))
        return set(changes)

    def _end(self, wait: _Wait, *, has_failed: bool) -> None:
        with self._changed:
            if wait in self._waits:
                self._waits.remove(wait)
                wait.on_end(has_failed)


def _has_failed(job: Mapping[str, Any], delivery: Delivery) -> bool:
    """Retention can delete an expired job at once. After a manual retry, another attempt can fail it."""
    is_own = job.get("error") == "expired" or job.get("attempts") == delivery.count
    return bool(job["state"] == "unknown" or (job["state"] == "failed" and is_own))
