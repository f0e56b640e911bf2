"""Replaces Django's broken and old database connections around each job, if the application uses Django."""

from __future__ import annotations

import asyncio
import concurrent.futures
import functools
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from importlib import import_module
from typing import Any

from ._clock import monotonic
from ._errors import log
from ._job_threads import JobExecutor

#: How long overlapping async jobs can keep a connection from being checked for its age.
_SHARED_SECONDS_MAX = 60
_ASGIREF_INTERNALS = ("context_to_thread_executor", "thread_sensitive_context")

_is_job = ContextVar("sluice_is_job", default=False)
#: Each is called with a connection that a job has opened, and can reject it by raising.
job_connection_checks: list[Callable[[Any], None]] = []


def is_django_used() -> bool:
    # Another thread may still be importing it.
    is_imported = hasattr(sys.modules.get("django.db"), "connections")
    return is_imported and bool(sys.modules["django.conf"].settings.configured)


def on_connect(receiver: Callable[..., None]) -> None:
    """Calls the receiver with each `connection` that Django opens, or takes from its pool."""
    import_module("django.db.backends.signals").connection_created.connect(receiver, weak=False)


def before_job() -> None:
    """Runs in the job's context."""
    _mark_job()
    for_each_connection(_close_if_old, _close_if_broken)


def after_job() -> None:
    for_each_connection(_close_if_old)


def close_connections() -> None:
    for_each_connection(lambda connection: connection.close())


def is_in_transaction() -> bool:
    found: list[bool] = []
    for_each_connection(lambda connection: found.append(connection.in_atomic_block))
    return any(found)


class _OrmThread:
    """The key under which `sync_to_async` finds its executor."""

    def __init__(self) -> None:
        self.executor = JobExecutor(max_workers=1, thread_name_prefix="sluice-orm")
        self.executor.is_serial = True
        self.job_count = 0
        self.idle_at = monotonic()


class AsyncConnections:
    """
    The async ORM runs its queries in a thread. A worker's jobs share one, because a connection for each
    could exhaust the database. A working connection is closed only when no job can have a cursor on it.
    """

    def __init__(self, *, is_enabled: bool = True) -> None:
        self._is_enabled = is_enabled
        self._thread = _OrmThread()

    @classmethod
    async def for_caller(cls) -> AsyncConnections:
        """Under `async_to_sync` in a transaction, as in a `TestCase`, jobs keep the caller's connection."""
        asgiref: Any = sys.modules.get("asgiref.sync")
        loops = getattr(getattr(asgiref, "AsyncToSync", None), "loop_thread_executors", ())
        is_shared = asyncio.get_running_loop() in loops and await asgiref.sync_to_async(is_in_transaction)()
        return cls(is_enabled=not is_shared)

    @contextmanager
    def around_job(self) -> Iterator[None]:
        adapter = getattr(sys.modules.get("asgiref.sync"), "SyncToAsync", None)
        if adapter is None or "django" not in sys.modules or not self._is_enabled:
            yield
            return
        if not all(hasattr(adapter, name) for name in _ASGIREF_INTERNALS):
            log.warning("With this version of asgiref, the async ORM's broken connections are not replaced.")
            self._is_enabled = False
            yield
            return
        if not self._thread.job_count:
            self._thread.idle_at = monotonic()
        elif monotonic() - self._thread.idle_at > _SHARED_SECONDS_MAX:
            self._thread = _OrmThread()
        thread = self._thread

        def enqueue(*steps: Callable[[Any], None]) -> None:
            # The thread works in order, so the job need not wait for this.
            if thread.executor.was_used:
                thread.executor.submit(for_each_connection, *steps)

        _mark_job()
        adapter.context_to_thread_executor[thread] = thread.executor
        adapter.thread_sensitive_context.set(thread)
        if not thread.job_count:
            enqueue(_close_if_old)
        enqueue(_close_if_broken)
        thread.job_count += 1
        try:
            yield
        except asyncio.CancelledError:
            # Its query may hang, which must not block later jobs.
            if thread is self._thread:
                self._thread = _OrmThread()
            raise
        finally:
            thread.job_count -= 1
            if not thread.job_count:
                enqueue(_close_if_old if thread is self._thread else lambda connection: connection.close())

    def close(self, seconds: float) -> None:
        if self._thread.executor.was_used:
            # An exiting interpreter accepts no more work.
            with suppress(RuntimeError):
                concurrent.futures.wait([self._thread.executor.submit(close_connections)], seconds)


def for_each_connection(*steps: Callable[[Any], None]) -> None:
    """Covers this thread's open connections. A failure does not change the job's outcome."""
    if not is_django_used():
        return
    connections = sys.modules["django.db"].connections
    is_lazy = sys.modules["django"].VERSION >= (4, 1)
    for connection in connections.all(initialized_only=True) if is_lazy else connections.all():
        for step in steps:
            try:
                if connection.connection is not None:
                    step(connection)
            except Exception as error:
                log.warning("Django's connection %r could not be closed: %s", connection.alias, error)


def _mark_job() -> None:
    if is_django_used():
        _is_job.set(True)
        _watch_job_connections()


@functools.cache
def _watch_job_connections() -> None:
    on_connect(_check_job_connection)


def _check_job_connection(connection: Any, **_: object) -> None:
    if not _is_job.get():
        return
    for check in job_connection_checks:
        check(connection)
    pool = getattr(connection, "pool", None) if connection.vendor == "postgresql" else None
    # By default, Django's pool hands out a connection without checking it.
    if pool is not None and not connection.settings_dict["CONN_HEALTH_CHECKS"] and not connection.is_usable():
        connection.close()
        pool.check()
        connection.connect()


def _close_if_old(connection: Any) -> None:
    connection.queries_log.clear()
    connection.close_if_unusable_or_obsolete()


def _close_if_broken(connection: Any) -> None:
    """By default, Django notices only after a query has failed, which would cost the job an attempt."""
    if not connection.is_usable():
        connection.close()
