from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING

from .._client import Sluice
from .._clock import monotonic
from .._connections import transaction_checks
from .._consumer import Consumer
from .._django_connections import is_django_used
from .._django_jobs import job_modules
from .._endpoint import Endpoint
from .._errors import SluiceError
from .._hook import with_hook
from .._interrupt import Interrupt
from .._registry import Registration, registrations
from .._requests import Requests
from .._time import DAY, Duration, to_seconds
from .._work_options import WorkOptions
from ._broker import TestBroker
from ._django import is_test_database, reachable_postgresql, reject_autocommit
from ._draining import settings_of
from ._outbox_rows import create_outbox, has_outbox, has_rows, one_per_database, outbox_readers
from ._time_limits import time_limit

if TYPE_CHECKING:
    from typing_extensions import Self

#: The group may be created after the test has published, and a test should not wait.
_AT_ONCE: WorkOptions = {"start": "earliest", "retry_delay": 0, "rate_limit": None, "key_rate_limit": None}
_POLL_SECONDS = 0.02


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
        for connection in one_per_database(list(filter(is_test_database, reachable_postgresql()))):
            if not has_outbox(connection):
                create_outbox(connection, self._broker._request("schema"))
        self._outer, Requests.redirect = Requests.redirect, self._endpoint
        transaction_checks.append(reject_autocommit)
        return self

    def __exit__(self, *_: object) -> None:
        transaction_checks.remove(reject_autocommit)
        Requests.redirect = self._outer
        self._endpoint.close()
        self._client.close()

    def relay(self) -> None:
        """Publishes the messages in Django's outbox, and creates their groups, without running any job."""
        connections = reachable_postgresql()
        for connection in outbox_readers([one for one in connections if not is_test_database(one)]):
            if has_rows(connection):
                name = connection.settings_dict["NAME"]
                raise SluiceError(
                    "INVALID_ARGUMENT",
                    f"The outbox of {name} is not relayed, because it may have real jobs. If that is a test "
                    f"database, set DATABASES[{connection.alias!r}]['TEST']['NAME'] to its name.",
                )
        self._broker._relay(connections)
        for handler in self._with_topics(_all_handlers()):
            if self._lag_of(handler) is None:
                _create_group(handler)

    def run(
        self, *topics: str, delayed: bool = False, raise_errors: bool = True, timeout: Duration = 30
    ) -> None:
        """
        Relays the outbox and runs the handlers, by default of all topics, until no job is left.

        With `delayed`, the jobs that are delayed now become due, in every group. Retries have no backoff.
        A job that becomes a dead letter raises JOB_FAILED, unless `raise_errors` is false.
        """
        deadline = monotonic() + to_seconds(timeout, "timeout", 0.001, DAY)

        def seconds_for(handler: Registration) -> float:
            if (seconds := deadline - monotonic()) < 0.001:
                raise SluiceError(
                    "NOT_DRAINED", f"{handler.settings.topic} still has jobs after {timeout} s."
                )
            return seconds

        handlers = _handlers_of(topics)
        self.relay()
        for handler in self._with_topics(handlers) if delayed else ():
            while self._promote_page(handler, partial(seconds_for, handler)):
                seconds_for(handler)
        while lagging := next((one for one in self._with_topics(handlers) if self._lag_of(one) != 0), None):
            self._drain(lagging, seconds_for(lagging), raise_errors=raise_errors)
            self.relay()

    def _with_topics(self, handlers: Sequence[Registration]) -> list[Registration]:
        topics = self._client.request("GET", "/topics")["topics"]
        return [one for one in handlers if one.settings.topic in topics]

    def _promote_page(self, handler: Registration, check_deadline: Callable[[], object]) -> bool:
        """Returns whether any job was delayed."""
        topic, group = handler.settings.topic, handler.settings.group
        listed = self._client.request("GET", f"/topics/{topic}/jobs?group={group}&state=delayed")["jobs"]
        for job in (self._client.job(one["job_id"], topic=topic, group=group) for one in listed):
            try:
                job.promote(for_all_groups=True)
            except SluiceError as error:
                if error.code != "JOB_NOT_DELAYED":
                    raise
            # Until the broker has published it, it is not part of the lag.
            while job.status().state == "delayed":
                check_deadline()
                time.sleep(_POLL_SECONDS)
        return bool(listed)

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
        settings = replace(settings_of(topic, handler, _AT_ONCE), skips_backoff=True)
        self._broker._drain(handler.work, settings, with_hook(handler.decorated, record), seconds)
        if raise_errors and (count := self._count_failed(handler) - failed_before) > 0:
            path = f"/topics/{topic}/jobs?group={settings.group}&state=failed&limit=1"
            cause = errors[0] if errors else None
            error = repr(cause) if cause else self._client.request("GET", path)["jobs"][0].get("error")
            text = f"{count} of the jobs of {topic} failed: {error}. To accept that, pass raise_errors=False."
            raise SluiceError("JOB_FAILED", text) from cause


def _create_group(handler: Registration) -> None:
    topic, interrupt = handler.settings.topic, Interrupt()
    # The application's `startup_timeout` may be infinite.
    with time_limit(f"The test broker has not created the group of {topic}.", interrupt.set):
        Consumer(handler.requests, settings_of(topic, handler, _AT_ONCE)).register(interrupt)


def _all_handlers() -> list[Registration]:
    if is_django_used() and sys.modules["django.apps"].apps.ready:
        for module in job_modules():
            import_module(module)
    # A test can register a handler again, and the newest one counts.
    return list({(one.settings.topic, one.settings.group): one for one in registrations}.values())


def _handlers_of(topics: Sequence[str]) -> list[Registration]:
    handlers = _all_handlers()
    unknown = set(topics).difference(one.settings.topic for one in handlers)
    if unknown or not handlers:
        subject = f"The topic {min(unknown)!r} has" if unknown else "There is"
        raise ValueError(f"{subject} no registered handler. Import the module with its @sluice.handler.")
    return [one for one in handlers if not topics or one.settings.topic in topics]
