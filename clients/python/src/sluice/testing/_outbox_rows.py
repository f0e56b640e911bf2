"""
Moves a test's outbox rows to the test broker, which relays them. No relay could see them in the test's own
transaction. The driver's connection is used, because Django counts and asserts its queries.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from .._clock import monotonic
from ._time_limits import cancel_query, time_limit

#: A test with `transaction=True` leaves its rows behind, because Django flushes only its own tables.
#: A locked row has been taken in the transaction of another alias.
_TAKE = """
    WITH taken AS (
        DELETE FROM sluice.outbox WHERE (topic, id) IN (
            SELECT topic, id FROM sluice.outbox WHERE created_at >= to_timestamp(%s) FOR UPDATE SKIP LOCKED
        ) RETURNING *
    )
    SELECT json_agg(taken)::text FROM taken"""
_DATABASE_ID = "SELECT current_database() || extract(epoch FROM pg_postmaster_start_time())"
_HAS_WRITTEN = "SELECT pg_current_xact_id_if_assigned() IS NOT NULL"

_test_began_at = monotonic()


def begin_test() -> None:
    global _test_began_at
    _test_began_at = monotonic()


def one_per_database(connections: Sequence[Any]) -> list[Any]:
    """Omits mirrors and further aliases of a database, which would wait for the first one's transaction."""
    first: dict[str, Any] = {}
    for connection in sorted(connections, key=lambda one: one.alias != "default"):
        if not connection.settings_dict["TEST"]["MIRROR"]:
            first.setdefault(_select(connection, _DATABASE_ID), connection)
    return list(first.values())


def outbox_readers(connections: Sequence[Any]) -> list[Any]:
    """Returns the connections that together see every row. Further aliases may be unable to write."""
    first = one_per_database(connections)
    return first + [one for one in connections if one not in first and _select(one, _HAS_WRITTEN)]


def has_outbox(connection: Any) -> bool:
    return bool(_select(connection, "SELECT to_regclass('sluice.outbox') IS NOT NULL"))


def has_rows(connection: Any) -> bool:
    return has_outbox(connection) and bool(_select(connection, "SELECT EXISTS (SELECT FROM sluice.outbox)"))


def create_outbox(connection: Any, schema: str) -> None:
    with _cursor(connection) as cursor:
        cursor.execute(schema)


def take_rows(connection: Any) -> str | None:
    """Deletes the current test's rows, and returns them as JSON."""
    if not has_outbox(connection):
        return None
    # The server's clock may differ from this machine's.
    server_now = _select(connection, "SELECT extract(epoch FROM clock_timestamp())::float8")
    rows: str | None = _select(connection, _TAKE, server_now - (monotonic() - _test_began_at))
    return rows


def _select(connection: Any, query: str, *parameters: object) -> Any:
    with _cursor(connection) as cursor:
        cursor.execute(query, parameters)
        return cursor.fetchone()[0]


@contextmanager
def _cursor(connection: Any) -> Iterator[Any]:
    problem = f"Another connection probably locks the outbox of the database {connection.alias!r}."
    with time_limit(problem, lambda: cancel_query(connection)), connection.connection.cursor() as cursor:
        yield cursor
