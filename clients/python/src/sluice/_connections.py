"""Finds and uses the driver's connection behind a `transaction`, without importing a database library."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from ._background import finish
from ._errors import SluiceError, extend_error

#: libpq's PQTRANS_IDLE.
_IDLE = 0
#: SQLAlchemy begins its transaction with its own first statement. Without one, it would not commit.
#: It runs outside the savepoint, so it is sent only while there is no other work that its timeout could undo.
_FIRST_STATEMENT = "SELECT 1"

#: Each is called with a synchronous `transaction`, and can reject it by raising. Tests add them.
transaction_checks: list[Callable[[Any], None]] = []


def connection_of(transaction: Any) -> Any:
    """Returns a connection of psycopg 2 or 3."""
    for check in transaction_checks:
        check(transaction)
    source = transaction
    if hasattr(source, "get_bind") and not _has_async_commit(source):
        source = source.connection()
    if _has_async_commit(source):
        connection = None
    elif hasattr(source, "exec_driver_sql"):
        connection = source.connection.driver_connection
        if not (source.in_transaction() and _has_begun(connection)):
            source.exec_driver_sql(_FIRST_STATEMENT).close()
    elif hasattr(source, "cursor") and not hasattr(source, "fetchone") and not _is_asyncpg(source):
        # Django connects only for the first cursor.
        cursor = source.cursor()
        connection = getattr(cursor, "connection", None)
        cursor.close()
    else:
        connection = getattr(source, "connection", None)
    if not _is_psycopg(connection) or _has_async_commit(connection):
        raise TypeError(
            "transaction must be a synchronous PostgreSQL connection, cursor or session of psycopg, "
            f"Django or SQLAlchemy, not {type(transaction).__name__}. For an async one, use publish_async."
        )
    return _in_transaction(connection)


async def async_connection_of(transaction: Any) -> Any:
    """Returns a connection of asyncpg, or an async one of psycopg."""
    source = transaction
    if hasattr(source, "get_bind") and _has_async_commit(source):
        source = await source.connection()
    if hasattr(source, "get_raw_connection"):
        driver_connection = (await source.get_raw_connection()).driver_connection
        if not (source.in_transaction() and _has_begun(driver_connection)):
            await finish(source.exec_driver_sql(_FIRST_STATEMENT))
        source = driver_connection
    connection = getattr(source, "connection", source)
    if not (_is_asyncpg(connection) or (_is_psycopg(connection) and _has_async_commit(connection))):
        raise TypeError(
            "transaction must be an async PostgreSQL connection, cursor or session of psycopg, asyncpg "
            f"or SQLAlchemy, not {type(transaction).__name__}. For a synchronous one, use publish."
        )
    return _in_transaction(connection)


@contextmanager
def framework_errors(transaction: Any) -> Iterator[None]:
    """Adds Django's types to the driver's errors. Django then also replaces a broken connection."""
    database = getattr(transaction, "db", transaction)
    if not hasattr(database, "wrap_database_errors"):
        yield
        return
    database.validate_no_broken_transaction()
    try:
        yield
    except database.Database.Error as error:
        try:
            with database.wrap_database_errors:
                raise
        except Exception as converted:
            extend_error(error, converted)
        raise


def execute(connection: Any, statements: Sequence[str]) -> None:
    """Sends one query, so that no other user of the connection can run a statement in between."""
    # A new cursor leaves the unread rows of the caller's cursor intact.
    with connection.cursor() as cursor:
        if not hasattr(connection, "pgconn"):
            cursor.execute(";".join(statements))
        elif not connection.pgconn.pipeline_status:
            cursor.execute(";".join(statements), prepare=False)
        else:
            # A pipeline takes single statements, and reports their errors at the end of a block.
            with connection.pipeline():
                for statement in statements:
                    cursor.execute(statement, prepare=False)


async def execute_async(connection: Any, statements: Sequence[str]) -> None:
    if _is_asyncpg(connection):
        await connection.execute(";".join(statements))
    elif not connection.pgconn.pipeline_status:
        await connection.execute(";".join(statements), prepare=False)
    else:
        async with connection.pipeline():
            for statement in statements:
                await connection.execute(statement, prepare=False)


def _in_transaction(connection: Any) -> Any:
    if not _has_begun(connection) and (_is_asyncpg(connection) or connection.autocommit):
        raise not_in_transaction()
    return connection


def _has_begun(connection: Any) -> bool:
    if _is_asyncpg(connection):
        return bool(connection.is_in_transaction())
    return _is_psycopg(connection) and connection.info.transaction_status != _IDLE


def not_in_transaction() -> SluiceError:
    return SluiceError(
        "NOT_IN_TRANSACTION",
        "The connection is in autocommit mode, and has no open transaction. "
        "Use connection.transaction() in psycopg and asyncpg, or transaction.atomic() in Django.",
    )


def _has_async_commit(source: object) -> bool:
    return inspect.iscoroutinefunction(getattr(source, "commit", None))


def _is_psycopg(connection: object) -> bool:
    return hasattr(getattr(connection, "info", None), "transaction_status")


def _is_asyncpg(connection: object) -> bool:
    return hasattr(connection, "is_in_transaction")
