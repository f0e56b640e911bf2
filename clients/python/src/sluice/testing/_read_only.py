"""Lets the database reject the writes on a Django connection, which their SQL text would not reveal."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from importlib import import_module
from typing import Any, NoReturn

#: By Django's name for the database.
READ_ONLY_STATEMENTS = {
    "postgresql": "SET default_transaction_read_only = on",
    "sqlite": "PRAGMA query_only = ON",
    "mysql": "SET SESSION TRANSACTION READ ONLY",
}
_POSTGRESQL_READ_ONLY = "25006"
_MYSQL_READ_ONLY = 1792


def make_read_only(connection: Any, on_write: Callable[[], NoReturn]) -> None:
    """Applies to a connection that a job has just opened, and closes it after that job."""
    with closing(connection.connection.cursor()) as cursor:
        cursor.execute(READ_ONLY_STATEMENTS[connection.vendor])
    connection.connection.commit()
    connection.close_at = 0
    errors = import_module("django.db.utils").DatabaseErrorWrapper(connection)

    class ReportingWrites:
        """Unlike `execute_wrapper`, Django's conversion of errors also sees a publish to the outbox."""

        def __call__(self, function: Callable[..., object]) -> object:
            return errors(function)

        def __enter__(self) -> None:
            pass

        def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
            if error is not None and _is_rejected_write(error):
                on_write()
            errors.__exit__(kind, error, traceback)

    def close() -> None:
        del connection.close, connection.wrap_database_errors
        if getattr(connection, "pool", None) is not None:
            # A pool would hand the read-only session to the test.
            connection.connection.close()
        # SQLite's own method keeps an in-memory database open, which the test's connection does here.
        import_module("django.db.backends.base.base").BaseDatabaseWrapper.close(connection)

    connection.close, connection.wrap_database_errors = close, ReportingWrites()


def _is_rejected_write(error: BaseException) -> bool:
    state = getattr(error, "sqlstate", None) or getattr(error, "pgcode", None)
    return state == _POSTGRESQL_READ_ONLY or error.args[:1] in [
        (_MYSQL_READ_ONLY,),
        ("attempt to write a readonly database",),
    ]
