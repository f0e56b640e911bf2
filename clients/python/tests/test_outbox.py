"""SLUICE_TEST_DATABASE_URL has the outbox's schema, and a relay for the outboxes None and `billing`."""

import asyncio
import sqlite3
from contextlib import closing, suppress
from datetime import datetime, timedelta, timezone

import psycopg
import pytest
from django.db import connection as django_connection
from django.db import transaction as django_transaction

from sluice import OutgoingMessage, Sluice, SluiceError

from databases import DATABASE_URL, set_up_django
from running import LIMIT, stored, topics, until


@pytest.fixture
def database():
    with psycopg.connect(DATABASE_URL, autocommit=True) as connection:
        yield connection


@pytest.fixture(scope="module")
def _django():
    set_up_django()
    yield
    django_connection.close()


def relayed(sluice, topic, last):
    """Waits for the message `last`. The relay would have published the earlier ones before it."""
    until(lambda: topic in topics(sluice))
    until(lambda: last in [one.get("message") for one in stored(sluice, topic)])
    return stored(sluice, topic)


def test_psycopg_publishes_only_what_is_committed(sluice, topic, database):
    with pytest.raises(SluiceError, match="NOT_IN_TRANSACTION"):
        sluice.publish(topic, "autocommit", transaction=database)
    with pytest.raises(SluiceError, match="NOT_IN_TRANSACTION"):
        sluice.cancel(topic, "a", transaction=database.cursor())
    with database.transaction(force_rollback=True) as transaction:
        sluice.publish(topic, "rolled back", transaction=transaction)
    with psycopg.connect(DATABASE_URL) as implicit:
        sluice.publish(topic, "rolled back", transaction=implicit)
        implicit.rollback()
        cursor = implicit.execute("SELECT 7")
        sluice.publish(topic, "committed", transaction=cursor)
        assert cursor.fetchall() == [(7,)]
    assert [one["message"] for one in relayed(sluice, topic, "committed")] == ["committed"]


@pytest.mark.usefixtures("_django")
def test_django_publishes_only_what_is_committed(sluice, topic):
    with pytest.raises(SluiceError, match="NOT_IN_TRANSACTION"):
        sluice.publish(topic, "autocommit", transaction=django_connection)
    with suppress(KeyError), django_transaction.atomic():
        sluice.publish(topic, "rolled back", transaction=django_connection)
        raise KeyError
    with django_transaction.atomic(), django_connection.cursor() as cursor:
        sluice.publish(topic, b"first", key="k", headers={"a": "b"}, transaction=django_connection)
        with suppress(KeyError), django_transaction.atomic():
            sluice.publish(topic, "rolled back to a savepoint", key="k", transaction=cursor)
            raise KeyError
        sluice.publish(topic, "last", key="k", transaction=cursor)
    assert [one["message"] for one in relayed(sluice, topic, "last")] == ["first", "last"]


@pytest.mark.parametrize("name", [None, "billing"])
def test_the_outbox_keeps_order_and_options(url, topic, database, name):
    due = datetime.now(timezone.utc).replace(microsecond=0) + timedelta(hours=1)
    messages = [
        OutgoingMessage({"a": "100%s"}, key="k", headers={"type": "é"}),
        OutgoingMessage(b"\xff\x00", key="k", dedup_key="once"),
        OutgoingMessage("duplicate", key="k", dedup_key="once"),
        OutgoingMessage("later", deliver_at=due, schedule_id="kept"),
        OutgoingMessage("never", delay=3600, schedule_id="cancelled"),
    ]
    with Sluice(url, outbox=name) as sluice:
        with database.transaction():
            sluice.publish_all(topic, messages, transaction=database)
            sluice.cancel(topic, "cancelled", transaction=database)
            sluice.publish(topic, "last", key="k", transaction=database)
            rows = database.execute("SELECT topic FROM sluice.outbox WHERE topic LIKE %s", [f"%{topic}"])
            assert rows.fetchall() == [(f"{name}/{topic}" if name else topic,)] * 7
        first, second, _ = relayed(sluice, topic, "last")
        assert (first["message"], first["key"], first["headers"]["type"]) == ('{"a":"100%s"}', "k", "é")
        assert (second["message_base64"], second["dedup_key"]) == ("/wA=", "once")
        pending = "SELECT 1 FROM sluice.outbox WHERE topic LIKE %s"
        until(lambda: not database.execute(pending, [f"%{topic}"]).fetchall())
        assert [sluice.cancel(topic, schedule_id) for schedule_id in ("kept", "cancelled")] == [True, False]


def test_a_receipt_leads_to_the_result(sluice, topic, database, workers):
    with database.transaction():
        receipt = sluice.publish(topic, 20, dedup_key="a/b", transaction=database)
        plain = sluice.job(sluice.publish(topic, 1, transaction=database))
        later = sluice.job(sluice.publish(topic, 2, delay=3600, schedule_id="s", transaction=database))
    workers.start(lambda message: message.json() + 1, results=True)
    assert sluice.job(receipt).result(LIMIT) == 21
    assert later.reschedule(delay=7200).id == later.promote().id == later.id
    assert [plain.result(LIMIT), later.result(LIMIT)] == [2, 3]


def test_what_the_outbox_cannot_store_leaves_the_transaction_intact(sluice, topic, database):
    with database.transaction():
        for options in ({"partition": 1}, {"headers": {"a": "\0"}}):
            with pytest.raises(ValueError, match="cannot"):
                sluice.publish_all(topic, ["a", OutgoingMessage("b", **options)], transaction=database)
        assert database.execute("SELECT 1 FROM sluice.outbox WHERE topic = %s", [topic]).fetchall() == []


def test_other_connections_are_rejected(sluice, topic):
    async def publish_with_async_connection():
        async with await psycopg.AsyncConnection.connect(DATABASE_URL) as connection:
            for transaction in (connection, connection.cursor()):
                with pytest.raises(TypeError, match="synchronous"):
                    sluice.publish(topic, "a", transaction=transaction)

    asyncio.run(publish_with_async_connection())
    with closing(sqlite3.connect(":memory:")) as other, pytest.raises(TypeError, match="PostgreSQL"):
        sluice.publish(topic, "a", transaction=other)


def test_a_database_without_the_schema_is_named(sluice, topic):
    with psycopg.connect(DATABASE_URL, dbname="postgres") as bare:
        with pytest.raises(SluiceError, match="SCHEMA_MISSING"):
            sluice.publish(topic, "a", transaction=bare)
        bare.rollback()


def test_an_outbox_job_can_expire(sluice, topic, database, workers):
    with database.transaction():
        past = datetime(2001, 1, 1, tzinfo=timezone.utc)
        sluice.publish(topic, "late", expires_at=past, dedup_key="late", transaction=database)
        sluice.publish(topic, "in time", expires_in=3600, transaction=database)
    started = []
    workers.start(lambda message: started.append(message.text))
    relayed(sluice, f"{topic}.dead", "late")
    until(lambda: started)
    assert started == ["in time"]


@pytest.mark.parametrize("name", [None, "billing"])
def test_an_outbox_job_keeps_its_priority_and_retry_policy(url, topic, database, name):
    with Sluice(url, outbox=name) as sluice:
        with database.transaction():
            options = {"priority": -3, "max_deliveries": 2, "backoff": 1.5, "expires_in": 60}
            sluice.publish(topic, "later", delay=3600, transaction=database, **options)
            sluice.publish(topic, "last", transaction=database)
        relayed(sluice, topic, "last")
        path = f"/topics/{topic}/scheduled"
        until(lambda: sluice.request("GET", path)["messages"])
        (job,) = sluice.request("GET", path)["messages"]
    fields = ("priority", "max_deliveries", "retry_delay_ms", "retry_backoff", "retry_jitter")
    assert [job[field] for field in fields] == [-3, 2, 1500, "exponential", True]
