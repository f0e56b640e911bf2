"""Checks deferred constraints as a commit does, within a transaction that continues."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from typing import Any

_INITIALLY_IMMEDIATE = """
    SELECT string_agg(DISTINCT connamespace::regnamespace || '.' || quote_ident(conname), ', ')
    FROM pg_catalog.pg_constraint
    WHERE condeferrable AND NOT condeferred AND has_schema_privilege(connamespace, 'USAGE')"""


def constraint_check(connection: Any) -> Callable[[], None]:
    """Returns a function that raises the driver's error. Django does not count its queries."""
    if connection.vendor == "postgresql":
        return _for_postgresql(connection.connection)
    if connection.vendor == "sqlite":
        return lambda: _check_sqlite(connection.connection)
    return lambda: None


def _for_postgresql(driver: Any) -> Callable[[], None]:
    with driver.cursor() as cursor:
        cursor.execute(_INITIALLY_IMMEDIATE)
        [names] = cursor.fetchone()
    # No statement restores each constraint's initial mode, with which the next transaction would begin.
    script = "SET CONSTRAINTS ALL IMMEDIATE; SET CONSTRAINTS ALL DEFERRED"
    if names:
        script += f"; SET CONSTRAINTS {names} IMMEDIATE"

    def check() -> None:
        with driver.cursor() as cursor:
            cursor.execute(script)

    return check


def _check_sqlite(driver: Any) -> None:
    with closing(driver.cursor()) as cursor:
        if cursor.execute("PRAGMA foreign_key_check").fetchone():
            raise driver.IntegrityError("FOREIGN KEY constraint failed")
