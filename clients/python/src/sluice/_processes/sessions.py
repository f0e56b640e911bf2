"""
Ends a killed job's work in PostgreSQL. The server does not notice that a client has died until its statement
ends, so that statement could commit after the next job of its key.
"""

from __future__ import annotations

import gc
import sys
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass
from importlib import import_module
from typing import Any
from weakref import WeakKeyDictionary

from .._clock import monotonic
from .._django_connections import for_each_connection, is_django_used, on_connect
from .._errors import log

_CLASSES = {"psycopg": "BaseConnection", "psycopg2.extensions": "connection"}
#: libpq's PQTRANS_ACTIVE.
_ACTIVE = 1
_END_SECONDS = 5

#: A pooler invents the process ids that it tells its clients, so both statements first compare their own.
_WATCH_CLIENT = """
    SELECT set_config('client_connection_check_interval', '1s', false)
    WHERE pg_backend_pid() = %s AND current_setting('client_connection_check_interval', true) = '0'"""
#: A later session can have the same process id, and so can one on a replica at the same address.
_TERMINATE = """
    SELECT pg_terminate_backend(pid) FROM pg_stat_activity
    WHERE pg_backend_pid() = %s AND NOT pg_is_in_recovery() AND pid = %s AND usename = session_user
      AND backend_start <= clock_timestamp() - (%s - 1) * interval '1 second'"""


@dataclass(frozen=True, slots=True, repr=False)
class Session:
    driver: str
    #: They include the password.
    parameters: tuple[tuple[str, str], ...]
    pid: int
    #: A monotonic time at which the session had begun.
    seen_at: float

    @classmethod
    def of(cls, connection: Any) -> Session:
        info = connection.info
        driver = "psycopg" if hasattr(connection, "pgconn") else "psycopg2"
        given = info.get_parameters() if driver == "psycopg" else info.dsn_parameters
        parameters = {**given, "host": info.host, "port": str(info.port), "password": info.password}
        if "," in parameters.get("hostaddr", ""):
            del parameters["hostaddr"]
        pairs = tuple(sorted((name, value) for name, value in parameters.items() if value))
        return cls(driver, pairs, info.backend_pid, monotonic())


class OpenSessions:
    """Reports a child's sessions: Django's when they open, and those of other libraries on request."""

    def __init__(self, report: Callable[[list[Session]], None]) -> None:
        self._report = report
        self._known: WeakKeyDictionary[Any, Session] = WeakKeyDictionary()
        self._lock = threading.RLock()
        if is_django_used():
            on_connect(self._add_from_django)
            for_each_connection(self._add_from_django)

    def find_all(self) -> None:
        modules = [(sys.modules.get(name), member) for name, member in _CLASSES.items()]
        classes = tuple(getattr(module, member) for module, member in modules if hasattr(module, member))
        if classes:
            # `isinstance` would evaluate Django's lazy objects.
            self._add([one for one in gc.get_objects() if issubclass(type(one), classes)])

    def cancel_statements(self) -> None:
        """Unlike the end of a session, this also works through a pooler."""
        with self._lock:
            connections = list(self._known)
        for connection in connections:
            with suppress(Exception):
                if connection.info.transaction_status == _ACTIVE:
                    connection.cancel()

    def _add_from_django(self, connection: Any, **_: object) -> None:
        raw = connection.connection
        if connection.vendor != "postgresql" or raw in self._known:
            return
        self._add([raw])
        # This covers a killed supervisor. An error must not abort a transaction.
        with suppress(Exception):
            if raw.autocommit:
                with raw.cursor() as cursor:
                    cursor.execute(_WATCH_CLIENT, [raw.info.backend_pid])

    def _add(self, connections: Sequence[Any]) -> None:
        with self._lock:
            for connection in connections:
                # It may be closed, or still connecting.
                with suppress(Exception):
                    if not connection.closed and connection not in self._known:
                        self._known[connection] = Session.of(connection)
            self._report([session for connection, session in self._known.items() if not connection.closed])


def end_sessions(sessions: Sequence[Session]) -> None:
    """Runs in the supervisor, and returns once the server has ended them."""
    for server in {(one.driver, one.parameters) for one in sessions}:
        try:
            _end_on_server([one for one in sessions if (one.driver, one.parameters) == server])
        except Exception as error:
            log.error("A statement of the killed process may still be running in PostgreSQL: %s", error)


def _end_on_server(sessions: Sequence[Session]) -> None:
    until = monotonic() + _END_SECONDS
    timeouts = {"connect_timeout": _END_SECONDS, "tcp_user_timeout": _END_SECONDS * 1000}
    driver = import_module(sessions[0].driver)
    with closing(driver.connect(**{**dict(sessions[0].parameters), **timeouts})) as connection:
        connection.autocommit = True
        cursor = connection.cursor()

        def terminate(session: Session) -> bool:
            cursor.execute(
                _TERMINATE, [connection.info.backend_pid, session.pid, monotonic() - session.seen_at]
            )
            return bool(cursor.fetchall())

        while sessions := [one for one in sessions if terminate(one)]:
            if monotonic() > until:
                raise TimeoutError(f"its session {sessions[0].pid} has not ended within {_END_SECONDS} s")
            time.sleep(0.01)
