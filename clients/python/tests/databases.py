"""A transaction of each supported library. Each yields its handle, and a function that runs SQL in it."""

import asyncio
import functools
import os
from contextlib import asynccontextmanager, closing

import asyncpg
import django
import psycopg
import psycopg2
import sqlalchemy
from django.conf import settings
from django.db import connection as django_connection
from django.db import transaction as django_transaction
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session

DATABASE_URL = os.environ["SLUICE_TEST_DATABASE_URL"]


def sqlalchemy_url(driver):
    return f"postgresql+{driver}:{DATABASE_URL.partition(':')[2]}"


@functools.cache
def set_up_django():
    options = psycopg.conninfo.conninfo_to_dict(DATABASE_URL)
    default = {"ENGINE": "django.db.backends.postgresql", "NAME": options.pop("dbname"), "OPTIONS": options}
    settings.configure(DATABASES={"default": default})
    django.setup()


async def awaited(result):
    return await result if asyncio.iscoroutine(result) else result


@asynccontextmanager
async def _django():
    set_up_django()
    with closing(django_connection), django_transaction.atomic():
        yield django_connection, django_connection.cursor().execute


@asynccontextmanager
async def _psycopg():
    # A failed commit leaves the connection open.
    with closing(psycopg.connect(DATABASE_URL, prepare_threshold=0)) as connection, connection:
        yield connection, connection.execute


@asynccontextmanager
async def _pipeline():
    with closing(psycopg.connect(DATABASE_URL)) as connection, connection, connection.pipeline():
        yield connection, connection.execute


@asynccontextmanager
async def _psycopg2():
    with closing(psycopg2.connect(DATABASE_URL)) as connection, connection:
        yield connection, connection.cursor().execute


@asynccontextmanager
async def _sqlalchemy(driver, is_session):
    engine = sqlalchemy.create_engine(sqlalchemy_url(driver), poolclass=sqlalchemy.NullPool)
    with Session(engine) if is_session else engine.connect() as handle:
        yield handle, lambda sql: handle.execute(sqlalchemy.text(sql))
        handle.commit()


@asynccontextmanager
async def _async_psycopg():
    connection = await psycopg.AsyncConnection.connect(DATABASE_URL)
    try:
        async with connection:
            yield connection, connection.execute
    finally:
        await connection.close()


@asynccontextmanager
async def _async_pipeline():
    async with _async_psycopg() as (connection, run), connection.pipeline():
        yield connection.cursor(), run


@asynccontextmanager
async def _asyncpg():
    pool = asyncpg.create_pool(DATABASE_URL, min_size=1)
    async with pool, pool.acquire() as connection, connection.transaction():
        yield connection, connection.execute


@asynccontextmanager
async def _async_sqlalchemy(driver, is_session):
    engine = create_async_engine(sqlalchemy_url(driver), poolclass=sqlalchemy.NullPool)
    async with AsyncSession(engine) if is_session else engine.connect() as handle:
        yield handle, lambda sql: handle.execute(sqlalchemy.text(sql))
        await handle.commit()


SYNC = {
    "django": _django,
    "psycopg": _psycopg,
    "pipeline": _pipeline,
    "psycopg2": _psycopg2,
    "session-psycopg": lambda: _sqlalchemy("psycopg", True),
    "session-psycopg2": lambda: _sqlalchemy("psycopg2", True),
    "core-psycopg2": lambda: _sqlalchemy("psycopg2", False),
}
ASYNC = {
    "async-psycopg": _async_psycopg,
    "async-pipeline": _async_pipeline,
    "asyncpg": _asyncpg,
    "async-session-psycopg": lambda: _async_sqlalchemy("psycopg", True),
    "async-session-asyncpg": lambda: _async_sqlalchemy("asyncpg", True),
    "async-core-asyncpg": lambda: _async_sqlalchemy("asyncpg", False),
}
LIBRARIES = SYNC | ASYNC
