from __future__ import annotations

import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from importlib import import_module
from typing import TYPE_CHECKING

from .._client import Sluice
from .._django_connections import is_django_used
from .._django_jobs import job_modules
from .._endpoint import Endpoint
from .._errors import SluiceError
from .._hook import with_hook
from .._registry import Registration, registrations
from .._requests import Requests
from .._time import DAY, Duration, to_seconds
from .._work_options import WorkOptions
from ._broker import TestBroker
from ._django import is_test_database, reachable_postgresql
from ._draining import settings_of
from ._outbox_rows import create_outbox, has_outbox, has_rows

if TYPE_CHECKING:
    from typing_extensions import Self

#: The group may be created after the test has published, and a test should not wait.
_AT_ONCE: WorkOptions = {"start": "earliest", "retry_delay": 0, "rate_limit": None, "key_rate_limit": None}


class TestJobs:
    """
    Runs an application's registered handlers in a test. In its `with` block, every client of this process
    uses the test broker. It also creates a missing outbox in Django's test database.
    """

    __test__ = False

    def __init__(self, broker: TestBroker) -> None:
        self._broker = broker
        self._client = Sluice(broker.url)
        self._endpoint = Endpoint(broker.url, None)
        self._outer: Endpoint | None = None

    def __enter__(self) -> Self:
        for connection in filter(is_test_database, reachable_postgresql()):
            if not has_outbox(connection):
                create_outbox(connection, self._broker._request("schema"))
        self._outer, Requests.redirect = Requests.redirect, self._endpoint
        return self

    def __exit__(self, *_: object) -> None:
        Requests.redirect = self._outer
        self._endpoint.close()
        self._client.close()

    def relay(self) -> None:
        """Publishes the messages in Django's outbox, without running their jobs."""
        connections = reachable_postgresql()
        for connection in connections:
            if not is_test_database(connection) and has_rows(connection):
                name = connection.settings_dict["NAME"]
                raise SluiceError(
                    "INVALID_ARGUMENT",
                    f"The outbox of {name} is not relayed, because it may have real jobs. If that is a test "
                    f"database, set DATABASES[{connection.alias!r}]['TEST']['NAME'] to its name.",
                )
        self._broker._relay(connections)

    def run(self, *topics: str, timeout: Duration = 30, raise_errors: bool = True) -> None:
        """
        Relays the outbox and runs the handlers, by default of all topics, until no job is left.

        Retries have no backoff, and delayed jobs are not awaited. A job that becomes a dead letter raises
        JOB_FAILED, unless `raise_errors` is false.
        """
        deadline = time.monotonic() + to_seconds(timeout, "timeout", 0.001, DAY)
        handlers = _handlers_of(topics)
        while True:
            self.relay()
            if (handler := self._find_lagging(handlers)) is None:
                return
            if (seconds := deadline - time.monotonic()) < 0.001:
                raise SluiceError(
                    "NOT_DRAINED", f"{handler.settings.topic} still has jobs after {timeout} s."
                )
            self._drain(handler, seconds, raise_errors=raise_errors)

    def _find_lagging(self, handlers: Sequence[Registration]) -> Registration | None:
        topics = self._client.request("GET", "/topics")["topics"]
        return next(
            (one for one in handlers if one.settings.topic in topics and self._lag_of(one) != 0), None
        )

    def _lag_of(self, handler: Registration) -> int | None:
        """Returns `None` until the group has joined the topic."""
        try:
            group = self._client.request("GET", f"/groups/{handler.settings.group}")
        except SluiceError as error:
            if error.code != "GROUP_NOT_FOUND":
                raise
            return None
        return next((one["lag"] for one in group["topics"] if one["topic"] == handler.settings.topic), None)

    def _count_failed(self, handler: Registration) -> int:
        path = f"/topics/{handler.settings.topic}/job-counts?group={handler.settings.group}"
        return (
            0 if self._lag_of(handler) is None else int(self._client.request("GET", path)["failed"]["count"])
        )

    def _drain(self, handler: Registration, seconds: float, *, raise_errors: bool) -> None:
        errors: list[BaseException] = []

        @contextmanager
        def record(_: object) -> Iterator[None]:
            try:
                yield
            except BaseException as error:
                errors[:] = [error]
                raise

        topic, failed_before = handler.settings.topic, self._count_failed(handler)
        settings = settings_of(topic, handler, _AT_ONCE)
        self._broker._drain(handler.work, settings, with_hook(handler.decorated, record), seconds)
        if raise_errors and (count := self._count_failed(handler) - failed_before) > 0:
            cause = errors[0] if errors else None
            text = f"{count} of the jobs of {topic} failed" + (f", with {cause!r}" if cause else "")
            raise SluiceError(
                "JOB_FAILED", f"{text}. If that is expected, pass raise_errors=False."
            ) from cause


def _handlers_of(topics: Sequence[str]) -> list[Registration]:
    if is_django_used() and sys.modules["django.apps"].apps.ready:
        for module in job_modules():
            import_module(module)
    # A test can register a handler again, and the newest one counts.
    newest = {(one.settings.topic, one.settings.group): one for one in registrations}
    known = {topic for topic, _ in newest}
    if not known or not known.issuperset(topics):
        subject = (
            f"The topic {next(one for one in topics if one not in known)!r} has" if topics else "There is"
        )
        raise ValueError(f"{subject} no registered handler. Import the module with its @sluice.handler.")
    return [one for one in newest.values() if not topics or one.settings.topic in topics]
