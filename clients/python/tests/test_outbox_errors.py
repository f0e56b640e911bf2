"""A failed write to the outbox never rolls its transaction back unnoticed."""

import asyncio
import pickle
import time
from contextlib import suppress

import django.db
import psycopg
import psycopg2
import pytest

from sluice import OutgoingMessage, Sluice, SluiceError

from databases import ASYNC, DATABASE_URL, LIBRARIES, awaited
from running import LIMIT, on_loop, until

#: The SQL that causes each fault and that ends it, the message, and the error.
FAULTS = {
    "size": ("SELECT 1", "SELECT 1", "x" * 1_100_000, "MESSAGE_TOO_LARGE"),
    "header": ("SELECT 1", "SELECT 1", OutgoingMessage("a", headers={"sluice.a": ""}), "INVALID_REQUEST"),
    "nul": ("SELECT 1", "SELECT 1", OutgoingMessage("a", dedup_key="\0"), "0000"),
    "schema": (
        "ALTER SCHEMA sluice RENAME TO gone",
        "ALTER SCHEMA gone RENAME TO sluice",
        "a",
        "SCHEMA_MISSING",
    ),
    "permission": ("SET ROLE pg_monitor", "RESET ROLE", "a", "permission denied"),
    "timeout": ("SET lock_timeout = 1", "RESET lock_timeout", "blocked", "lock timeout"),
    "statement": ("SET statement_timeout = 500", "RESET statement_timeout", "blocked", "statement timeout"),
}


@pytest.fixture(scope="module")
def database():
    """Holds a lock for which the message `blocked` waits."""
    with psycopg.connect(DATABASE_URL, autocommit=True) as connection:
        connection.execute("""
            SELECT pg_advisory_lock(7);
            CREATE FUNCTION block() RETURNS trigger LANGUAGE plpgsql
              AS 'BEGIN PERFORM pg_advisory_xact_lock(7); RETURN NEW; END';
            CREATE TRIGGER block BEFORE INSERT ON sluice.outbox
              FOR EACH ROW WHEN (NEW.value = 'blocked') EXECUTE FUNCTION block()""")
        yield connection
        connection.execute("DROP FUNCTION block CASCADE")


@pytest.fixture
def sluice(url, monkeypatch):
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "true")
    with Sluice(url, outbox="without-relay") as client:
        yield client


@pytest.fixture
def publish(sluice, topic, library):
    method = sluice.publish_all_async if library in ASYNC else sluice.publish_all
    return lambda transaction, *messages: awaited(method(topic, messages, transaction=transaction))


@pytest.fixture
def committed(database, topic):
    query = "SELECT value FROM sluice.outbox WHERE topic = %s ORDER BY id"
    return lambda: [value.decode() for (value,) in database.execute(query, [f"without-relay/{topic}"])]


@pytest.mark.parametrize("library", LIBRARIES)
@on_loop
async def test_a_publish_as_the_only_statement_follows_its_transaction(library, publish, committed):
    with suppress(KeyError):
        async with LIBRARIES[library]() as (transaction, _):
            await publish(transaction, "rolled back")
            raise KeyError
    async with LIBRARIES[library]() as (transaction, _):
        await publish(transaction, "'100%s' :a $1 \\")
        await publish(transaction)
    assert committed() == ["'100%s' :a $1 \\"]


@pytest.mark.parametrize("library", LIBRARIES)
@on_loop
async def test_the_other_work_commits_after_each_caught_error(library, publish, committed, database, topic):
    known = (SluiceError, ValueError, django.db.Error) if library == "django" else Exception
    async with LIBRARIES[library]() as (transaction, run):
        await awaited(run(f"INSERT INTO purchases VALUES ('{topic}', 1)"))
        for name, (cause, remedy, message, error) in FAULTS.items():
            await publish(transaction, name)
            await awaited(run(cause))
            with pytest.raises(known, match=error):
                await publish(transaction, "undone", message)
            await awaited(run(remedy))
    assert committed() == list(FAULTS)
    assert database.execute("SELECT cents FROM purchases WHERE customer = %s", [topic]).fetchall() == [(1,)]


@pytest.mark.parametrize("library", LIBRARIES)
@on_loop
async def test_a_timeout_before_the_savepoint_loses_no_work_unnoticed(library, publish, database, topic):
    stored = []
    with suppress(Exception):
        async with LIBRARIES[library]() as (transaction, run):
            await awaited(run(f"INSERT INTO purchases VALUES ('{topic}', 1)"))
            await awaited(run("SET LOCAL statement_timeout = 1"))
            # PostgreSQL parses the whole query before it runs the first statement.
            with suppress(Exception):
                await publish(transaction, "x" * 1_000_000)
        stored = [(1,)]
    assert database.execute("SELECT cents FROM purchases WHERE customer = %s", [topic]).fetchall() == stored


@pytest.mark.parametrize("library", ["django", "psycopg", "psycopg2"])
@on_loop
async def test_an_error_keeps_the_type_and_the_details_of_its_driver(library, publish):
    driver = psycopg2 if library == "psycopg2" else psycopg
    async with LIBRARIES[library]() as (transaction, run):
        with pytest.raises(driver.errors.InvalidParameterValue) as caught:
            await publish(transaction, "x" * 1_100_000)
        assert isinstance(caught.value, SluiceError)
        assert caught.value.diag.sqlstate == "22023"
        assert pickle.loads(pickle.dumps(caught.value)).code == "MESSAGE_TOO_LARGE"
        run("SET LOCAL ROLE pg_monitor")
        with pytest.raises(driver.errors.InsufficientPrivilege):
            await publish(transaction, "a")


@pytest.mark.parametrize("library", ASYNC)
@on_loop
async def test_the_other_work_commits_after_repeated_cancellations(library, publish, committed, database):
    waiting = "SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND objid = 7 AND NOT granted"
    async with ASYNC[library]() as (transaction, _):
        await publish(transaction, "kept")
        blocked = asyncio.create_task(publish(transaction, "blocked"))
        await asyncio.to_thread(until, lambda: database.execute(waiting).fetchall())
        while blocked.cancel():
            await asyncio.sleep(0)
        assert blocked.cancelled()
    assert committed() == ["kept"]


@pytest.mark.parametrize("library", ["async-psycopg", "async-pipeline"])
@pytest.mark.parametrize("turns", range(2, 12))
@on_loop
async def test_a_cancellation_ends_a_blocked_publish_at_any_step(library, turns, publish, committed):
    async with ASYNC[library]() as (transaction, _):
        await publish(transaction, "kept")
        blocked = asyncio.create_task(publish(transaction, "blocked"))
        for _ in range(turns):
            await asyncio.sleep(0)
        # The server proceeds while the event loop is held.
        time.sleep(0.02)
        blocked.cancel()
        await asyncio.wait([blocked], timeout=LIMIT)
        assert blocked.cancelled()
    assert committed() == ["kept"]


@pytest.mark.parametrize("library", ["async-psycopg", "asyncpg"])
@on_loop
async def test_an_early_cancellation_keeps_the_other_work(library, publish, committed, database, monkeypatch):
    monkeypatch.setattr("sluice._savepoint._CANCEL_INTERVAL", LIMIT)
    active = "SELECT 1 FROM pg_stat_activity WHERE state = 'active' AND query LIKE 'SAVEPOINT%'"
    async with ASYNC[library]() as (transaction, _):
        await publish(transaction, "kept")
        # PostgreSQL parses all of this before it sets the savepoint.
        large = asyncio.create_task(publish(transaction, *["x" * 1_000_000] * 10))
        while not (large.done() or database.execute(active).fetchall()):
            await asyncio.sleep(0)
        large.cancel()
        await asyncio.wait([large])
    assert committed()[0] == "kept"


@pytest.mark.parametrize("library", [name for name in ASYNC if name != "async-pipeline"])
@on_loop
async def test_concurrent_publishes_are_committed_exactly_if_they_succeed(library, publish, committed):
    values = ["first", "x" * 1_100_000, "third", "y" * 1_100_000, "fifth"]
    async with ASYNC[library]() as (transaction, _):
        results = await asyncio.gather(*(publish(transaction, one) for one in values), return_exceptions=True)
    assert [isinstance(result, list) for result in results] == [True, False, True, False, True]
    assert committed() == ["first", "third", "fifth"]
    async with ASYNC[library]() as (transaction, _):
        with suppress(SluiceError):
            await asyncio.gather(*(publish(transaction, one) for one in values))
    assert committed() == ["first", "third", "fifth"] * 2


@pytest.mark.parametrize(
    "library", ["django", "psycopg2", "session-psycopg", "asyncpg", "async-session-asyncpg"]
)
@on_loop
async def test_the_commit_fails_after_a_lost_connection(library, publish, database, topic):
    hooks = []

    async def transact():
        async with LIBRARIES[library]() as (transaction, run):
            if library == "django":
                transaction.on_commit(lambda: hooks.append("ran"))
            await awaited(run(f"SET application_name = '{topic}'"))
            query = (
                "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE application_name = %s"
            )
            database.execute(query, [topic])
            with suppress(Exception):
                await publish(transaction, "lost")

    with pytest.raises(Exception, match="connect"):
        await transact()
    assert hooks == []


@pytest.mark.parametrize("library", LIBRARIES)
@on_loop
async def test_a_transaction_needs_the_method_of_its_kind(library, sluice, topic, committed):
    right, wrong = (
        (sluice.cancel_async, sluice.cancel) if library in ASYNC else (sluice.cancel, sluice.cancel_async)
    )
    async with LIBRARIES[library]() as (transaction, _):
        with pytest.raises(TypeError, match="transaction must be"):
            await awaited(wrong(topic, "a", transaction=transaction))
        await awaited(right(topic, "a", transaction=transaction))
    assert committed() == [""]
