"""
Runs the outbox's statements in a savepoint of the caller's transaction.

Otherwise an error would abort that transaction, and PostgreSQL would turn its COMMIT into a silent rollback.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, nullcontext, suppress
from typing import Any
from weakref import WeakValueDictionary

from . import _connections as connections
from ._background import finish
from ._errors import SluiceError, extend_error, log

_SAVEPOINT = "SAVEPOINT sluice_outbox"
_RELEASE = f"RELEASE {_SAVEPOINT}"
_UNDO = (f"ROLLBACK TO {_SAVEPOINT}", _RELEASE)
#: After a timeout or a cancellation, only another statement shows whether the transaction is aborted.
_PROBE = ("SELECT 1",)
#: Replaces an aborted transaction with one that cannot commit. The commit fills the cursor, whose cast fails.
_FAIL_COMMIT = (
    "ROLLBACK AND CHAIN",
    "DECLARE sluice_outbox CURSOR WITH HOLD FOR "
    "SELECT ('A write to the outbox has aborted this transaction' || left(random()::text, 0))::integer",
)

#: SQLSTATEs.
_NO_TRANSACTION = "25P01"
_ALREADY_ABORTED = "25P02"
_SCHEMA_MISSING = ("3F000", "42P01", "42883")

#: Seconds.
_CANCEL_INTERVAL = 0.2

_INVALID_PREFIX = "sluice.publish: "
_LOST = "A failed write to the outbox could not be undone. The whole transaction is rolled back."

#: By the id of a connection or session, so that its next write waits for the recovery from a failed one.
_turns: WeakValueDictionary[int, asyncio.Lock] = WeakValueDictionary()


def write(transaction: object, statements: Sequence[str]) -> None:
    connection = connections.connection_of(transaction)
    with connections.framework_errors(transaction), _named_errors():
        try:
            connections.execute(connection, [_SAVEPOINT, *statements, _RELEASE])
        except BaseException as error:
            if _sqlstate(error) != _ALREADY_ABORTED:
                _recover(connection)
            raise


async def write_async(transaction: object, statements: Sequence[str]) -> None:
    # SQLAlchemy cannot even provide its driver's connection to two tasks at once.
    is_sqlalchemy = hasattr(transaction, "sync_session") or hasattr(transaction, "sync_connection")
    async with _turn(transaction) if is_sqlalchemy else nullcontext():
        connection = await connections.async_connection_of(transaction)
        async with _turn(connection):
            await _write_in_turn(connection, statements)


@asynccontextmanager
async def _turn(shared: object) -> AsyncIterator[None]:
    turn = _turns.setdefault(id(shared), asyncio.Lock())
    try:
        async with turn:
            yield
    except Exception:
        # `gather` raises the first error, and a commit must not overtake the recovery from another.
        async with turn:
            raise


async def _write_in_turn(connection: Any, statements: Sequence[str]) -> None:
    query = asyncio.create_task(connections.execute_async(connection, [_SAVEPOINT, *statements, _RELEASE]))
    with _named_errors():
        try:
            await asyncio.shield(query)
        except (Exception, asyncio.CancelledError) as error:
            if _sqlstate(error) != _ALREADY_ABORTED:
                await finish(_recover_async(connection, query))
            raise


def _recover(connection: Any) -> None:
    with suppress(Exception):
        connections.execute(connection, _PROBE)
        return
    try:
        connections.execute(connection, _UNDO)
    except Exception:
        log.exception(_LOST)
        if _ignores_closing(connection):
            with suppress(Exception):
                connections.execute(connection, _FAIL_COMMIT)
                return
        # Unlike an aborted transaction, a closed connection fails its commit.
        connection.close()


async def _recover_async(connection: Any, query: asyncio.Task[None]) -> None:
    await _await_end(connection, query)
    with suppress(Exception):
        await connections.execute_async(connection, _PROBE)
        return
    try:
        await connections.execute_async(connection, _UNDO)
    except Exception:
        log.exception(_LOST)
        if _ignores_closing(connection):
            with suppress(Exception):
                await connections.execute_async(connection, _FAIL_COMMIT)
                return
        await connection.close()


async def _await_end(connection: Any, query: asyncio.Task[None]) -> None:
    """
    Cancels a query that does not end soon, and repeats the cancel request until it has ended.

    An immediate request could hit the SAVEPOINT statement, and so abort the whole transaction. psycopg loses
    a cancellation that coincides with a socket event before Python 3.12. PostgreSQL ignores one that arrives
    between two statements of a pipeline.
    """
    ended = asyncio.gather(query, return_exceptions=True)
    await asyncio.wait([ended], timeout=_CANCEL_INTERVAL)
    # The task is cancelled only once. A second cancellation would interrupt the driver's cleanup.
    query.cancel()
    while not (await asyncio.wait([ended], timeout=_CANCEL_INTERVAL))[0]:
        with suppress(Exception):
            await asyncio.to_thread(connection.cancel)


def _ignores_closing(connection: object) -> bool:
    """psycopg 3 ends a `with` block on a closed connection without a commit, and without an error."""
    return hasattr(connection, "pgconn")


@contextmanager
def _named_errors() -> Iterator[None]:
    """Gives an invalid message the error code that it has over HTTP."""
    try:
        yield
    except Exception as error:
        if _sqlstate(error) == _NO_TRANSACTION:
            raise connections.not_in_transaction() from error
        if _sqlstate(error) in _SCHEMA_MISSING:
            text = "The database lacks the outbox's functions. Run the SQL that `sluice outbox sql` prints."
            raise SluiceError("SCHEMA_MISSING", text) from error
        if not str(error).startswith(_INVALID_PREFIX):
            raise
        text = str(error).removeprefix(_INVALID_PREFIX).splitlines()[0]
        code = "MESSAGE_TOO_LARGE" if "message_bytes_max" in text else "INVALID_REQUEST"
        # The application may catch the driver's error, or a SluiceError.
        extend_error(error, SluiceError(code, text))
        raise


def _sqlstate(error: BaseException) -> str | None:
    return getattr(error, "sqlstate", None) or getattr(error, "pgcode", None)
