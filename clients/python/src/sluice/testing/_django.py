"""Lets jobs use the database of a Django test."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, NoReturn

from .._connections import not_in_transaction
from .._django_connections import for_each_connection, is_django_used, job_connection_checks
from ._read_only import READ_ONLY_STATEMENTS, make_read_only

_ESCAPED = (
    "A job has opened its own database connection, which does not see the test's transaction. Run it with "
    "sluice_jobs.run() or work_until_drained(), or mark the test with django_db(transaction=True). "
    "Otherwise it may not write."
)


def open_transactions() -> list[Any]:
    """Returns this thread's connections that are in an atomic block."""
    connections: list[Any] = []
    for_each_connection(connections.append)
    # Some projects let a replica's alias use the primary's connection.
    return [connection for connection in dict.fromkeys(connections) if connection.in_atomic_block]


def reject_autocommit(transaction: Any) -> None:
    """Only the test's own transaction would hide a publish outside `atomic`."""
    connection = getattr(transaction, "db", transaction)
    blocks = getattr(connection, "atomic_blocks", None)
    if blocks is not None and (blocks or connection.autocommit) and all(one._from_testcase for one in blocks):
        raise not_in_transaction()


@contextmanager
def rejecting_escapes() -> Iterator[list[str]]:
    """Keeps jobs in other threads from writing outside a test's transaction. Yields the errors it raises."""
    own = {one.alias: one for one in sys.modules["django.db"].connections.all()} if is_django_used() else {}
    errors: list[str] = []

    def reject() -> NoReturn:
        errors.append(_ESCAPED)
        raise RuntimeError(_ESCAPED)

    def check(connection: Any) -> None:
        of_test = own.get(connection.alias, connection)
        blocks = getattr(of_test, "atomic_blocks", ())
        if of_test is not connection and any(block._from_testcase for block in blocks):
            if connection.vendor not in READ_ONLY_STATEMENTS:
                connection.close()
                reject()
            make_read_only(connection, reject)

    job_connection_checks.append(check)
    try:
        yield errors
    finally:
        job_connection_checks.remove(check)


def reachable_postgresql() -> list[Any]:
    """Returns the connections to PostgreSQL that the test may use."""
    found = []
    for connection in sys.modules["django.db"].connections.all() if is_django_used() else ():
        if connection.vendor == "postgresql":
            try:
                connection.cursor().close()
            except (RuntimeError, AssertionError):
                # pytest-django and Django's test cases raise these for a database that is not enabled.
                continue
            found.append(connection)
    return found


def is_test_database(connection: Any) -> bool:
    name = connection.settings_dict["NAME"] or ""
    mirrored = connection.settings_dict["TEST"]["MIRROR"]
    primary = sys.modules["django.db"].connections[mirrored] if mirrored else connection
    test_name = primary.settings_dict["TEST"]["NAME"]
    return bool(name.startswith(test_name or "test_"))
