"""Lets a job in a test's transaction commit and roll back, as far as a savepoint can imitate that."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from typing import Any
from unittest.mock import patch

from ._deferred_constraints import constraint_check
from ._local_settings import LocalSettings

_SAVEPOINT = "SAVEPOINT sluice_job"
#: libpq's PQTRANS_INERROR.
_IN_ERROR = 3


@contextmanager
def like_autocommit(connection: Any) -> Iterator[None]:
    """
    Hides the test's atomic blocks from Django. A savepoint marks what the job has committed so far.

    A failed query then undoes only itself. When the job's own block ends, deferred constraints are checked,
    local settings end, and `on_commit` callbacks run.
    """
    check_constraints = constraint_check(connection)
    local_settings = LocalSettings(connection)

    def send(*statements: str) -> None:
        # Django would count these among the job's queries.
        with closing(connection.connection.cursor()) as cursor:
            for statement in statements:
                cursor.execute(statement)

    def keep() -> None:
        send(f"RELEASE {_SAVEPOINT}", _SAVEPOINT)

    def roll_back() -> None:
        send(f"ROLLBACK TO {_SAVEPOINT}")
        local_settings.forget()

    def check() -> None:
        try:
            with connection.wrap_database_errors:
                check_constraints()
                local_settings.restore()
        except BaseException:
            roll_back()
            raise

    def commit() -> None:
        # PostgreSQL turns the commit of a failed transaction into a rollback, without an error.
        if connection.vendor == "postgresql" and connection.connection.info.transaction_status == _IN_ERROR:
            roll_back()
        check()
        keep()

    def set_autocommit(autocommit: bool, **_: object) -> None:
        if connection.autocommit:
            commit()
        connection.autocommit = autocommit
        if autocommit and connection.run_commit_hooks_on_set_autocommit_on:
            connection.run_commit_hooks_on_set_autocommit_on = False
            connection.run_and_clear_commit_hooks()

    def execute(
        run: Callable[..., object], sql: object, values: object, many: bool, context: object
    ) -> object:
        def run_statement() -> object:
            local_settings.remember(sql, None if many else values)
            return run(sql, values, many, context)

        if not connection.autocommit:
            return run_statement()
        # This commits the previous statement, whose rows have now been read.
        keep()
        try:
            result = run_statement()
        except BaseException:
            roll_back()
            raise
        # SQLite's check reads every table, and its SELECT cannot write.
        if connection.vendor != "sqlite" or not str(sql).startswith("SELECT"):
            check()
        return result

    send(_SAVEPOINT)
    with (
        patch.multiple(
            connection,
            autocommit=True,
            in_atomic_block=False,
            commit_on_exit=True,
            atomic_blocks=[],
            savepoint_ids=[],
            run_on_commit=[],
            set_autocommit=set_autocommit,
            _commit=commit,
            _rollback=roll_back,
            close=lambda: None,
        ),
        connection.execute_wrapper(execute),
    ):
        try:
            yield
            # Django's wrappers do not see every statement, such as a COPY.
            if connection.autocommit:
                check()
        finally:
            if not connection.autocommit:
                roll_back()
            send(f"RELEASE {_SAVEPOINT}")
