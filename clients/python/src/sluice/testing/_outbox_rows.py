"""
Moves a test's outbox rows to the test broker, which relays them. No relay could see them in the test's own
transaction. The driver's connection is used, because Django counts and asserts its queries.
"""

from __future__ import annotations

import time
from typing import Any

#: A test with `transaction=True` leaves its rows behind, because Django flushes only its own tables.
_TAKE = """
    WITH taken AS (DELETE FROM sluice.outbox WHERE created_at >= to_timestamp(%s) RETURNING *)
    SELECT json_agg(taken)::text FROM taken"""

_test_began_at = time.monotonic()


def begin_test() -> None:
    global _test_began_at
    _test_began_at = time.monotonic()


def has_outbox(connection: Any) -> bool:
    return bool(_select(connection, "SELECT to_regclass('sluice.outbox') IS NOT NULL"))


def has_rows(connection: Any) -> bool:
    return has_outbox(connection) and bool(_select(connection, "SELECT EXISTS (SELECT FROM sluice.outbox)"))


def create_outbox(connection: Any, schema: str) -> None:
    with connection.connection.cursor() as cursor:
        cursor.execute(schema)


def take_rows(connection: Any) -> str | None:
    """Deletes the current test's rows, and returns them as JSON."""
    if not has_outbox(connection):
        return None
    # The server's clock may differ from this machine's.
    server_now = _select(connection, "SELECT extract(epoch FROM clock_timestamp())::float8")
    rows: str | None = _select(connection, _TAKE, server_now - (time.monotonic() - _test_began_at))
    return rows


def _select(connection: Any, query: str, *parameters: object) -> Any:
    with connection.connection.cursor() as cursor:
        cursor.execute(query, parameters)
        return cursor.fetchone()[0]
