"""The fixtures under pytest-django, in a project of its own."""

import os
import subprocess
import sys

import pytest

from running import LIMIT

FILES = {
    "settings.py": """
import os
from psycopg.conninfo import conninfo_to_dict
options = conninfo_to_dict(os.environ["SLUICE_TEST_DATABASE_URL"])
database = {"NAME": options.pop("dbname"), "OPTIONS": options, "CONN_MAX_AGE": 600}
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", **database}}
if os.environ.get("VARIANT") == "pool":
    options["pool"] = {"min_size": 2, "max_size": 2}
    DATABASES["default"]["CONN_MAX_AGE"] = 0
elif os.environ.get("VARIANT") == "memory":
    DATABASES["default"] = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
if os.environ.get("VARIANT") == "several":
    primary = DATABASES["default"]
    primary.update(ATOMIC_REQUESTS=True, TEST={"NAME": "shop_under_test"})
    read_only = {**options, "options": "-c default_transaction_read_only=on"}
    DATABASES = {
        "replica": {**primary, "OPTIONS": read_only, "TEST": {"MIRROR": "default"}},
        "twin": {**primary, "TEST": {"NAME": "shop_under_test"}},
        "default": primary,
        "archive": {**primary, "NAME": "archive", "TEST": {}},
        "cache": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"},
    }
    ROOT_URLCONF = "test_databases"
SECRET_KEY, INSTALLED_APPS, DEFAULT_AUTO_FIELD = "x", ["shop"], "django.db.models.AutoField"
""",
    "shop/__init__.py": "",
    "shop/models.py": """
from django.db import models
class Note(models.Model):
    text = models.TextField(unique=True)
class Reply(models.Model):
    note = models.ForeignKey(Note, models.CASCADE)
""",
    "shop/jobs.py": """
import os
from django.db import connection, transaction
from sluice import Sluice
from .models import Note

def on_completed(message, result):
    if message.text == "hooked":
        Note.objects.create(text=f"{message.topic} completed with {result}")

sluice = Sluice(os.environ["CLOSED_URL"], key=lambda: 1 / 0, outbox="shop", on_completed=on_completed)

@sluice.handler("notes", backoff=3600, max_deliveries=2, results=True, start="latest")
def note(message):
    with transaction.atomic(durable=True):
        sluice.publish("copies", message.text, transaction=connection)
        transaction.on_commit(lambda: Note.objects.create(text=f"after {message.text}"))
    return Note.objects.earliest("id").text

@sluice.handler("copies", backoff=3600, max_deliveries=2)
async def copy(message):
    await Note.objects.acreate(text=message.text)
""",
    "test_shop.py": """
import threading
import pytest
from django.db import IntegrityError, close_old_connections, connection, transaction
from sluice import SluiceError
from shop.jobs import sluice
from shop.models import Note

def texts():
    return list(Note.objects.order_by("id").values_list("text", flat=True))

both_modes = pytest.mark.parametrize(
    "commits", [pytest.param(one, marks=pytest.mark.django_db(transaction=one)) for one in (False, True)]
)

@both_modes
def test_a_job_commits_as_in_production(sluice_jobs, commits, django_capture_on_commit_callbacks):
    calls = []

    @sluice.handler("edge", max_deliveries=1)
    def handle(message):
        close_old_connections()
        Note.objects.create(text="kept")
        with pytest.raises(IntegrityError):
            Note.objects.create(text="kept")
        with pytest.raises(IntegrityError), transaction.atomic():
            transaction.on_commit(lambda: calls.append("undone"))
            Note.objects.create(text="undone")
            Note.objects.create(text="kept")
        transaction.on_commit(lambda: calls.append("committed"))
        with pytest.raises(SluiceError, match="NOT_IN_TRANSACTION"):
            sluice.publish("notes", "a", transaction=connection)
        calls.append("ended")
        Note.objects.create(text="kept")

    with pytest.raises(SluiceError, match="NOT_IN_TRANSACTION"):
        sluice.publish("edge", "a", transaction=connection)
    with transaction.atomic():
        sluice.publish("edge", "a", transaction=connection, delay=3600)
    sluice.schedule("edge", "nightly", "a", cron="0 3 29 2 *")
    sluice_jobs.run()
    with django_capture_on_commit_callbacks(execute=True), pytest.raises(SluiceError, match="IntegrityError"):
        sluice_jobs.run(delayed=True)
    assert (texts(), calls) == (["kept"], ["committed", "ended"])

@both_modes
def test_local_settings_end_with_their_transaction(sluice_jobs, commits):
    seen = []

    def look(cursor):
        names = ["app.tenant", "app.name", "app.kept", "role", "timezone"]
        query = "SELECT array_agg(coalesce(current_setting(n, true), '')) FROM unnest(%s::text[]) n"
        cursor.execute(query, [names])
        seen.append(cursor.fetchone()[0])

    @sluice.handler("tenants", max_deliveries=1)
    def handle(message):
        cursor = connection.cursor()
        cursor.execute("SET app.name = 'test'; SET app.kept = 'no'")
        look(cursor)
        with transaction.atomic():
            cursor.execute("SET LOCAL app.tenant = 'acme'; set local time zone 'Asia/Tokyo'")
            cursor.execute("SELECT set_config(%s, %s, %s)", ["app.name", "o'hara, (jo)", True])
            cursor.execute("SELECT set_config('app.kept', 'yes', false)")
            cursor.execute("SET LOCAL ROLE pg_monitor")
            look(cursor)
        cursor.execute("SET LOCAL app.tenant = 'outside'")
        look(cursor)

    sluice.publish("tenants", "a")
    sluice_jobs.run()
    assert seen == [
        ["", "test", "no", "none", "UTC"],
        ["acme", "o'hara, (jo)", "yes", "pg_monitor", "Asia/Tokyo"],
        ["", "test", "yes", "none", "UTC"],
    ]

@both_modes
def test_a_caught_error_rolls_its_transaction_back(sluice_jobs, commits):
    @sluice.handler("caught", max_deliveries=1)
    def handle(message):
        with transaction.atomic():
            Note.objects.create(text="undone")
            with pytest.raises(Exception, match="division by zero"):
                connection.cursor().execute("SELECT 1 / 0")
        Note.objects.create(text="kept")

    sluice.publish("caught", "a")
    sluice_jobs.run()
    assert texts() == ["kept"]

def test_the_failure_of_a_batch_is_named(sluice_jobs):
    sluice.batch_handler("batch", max_deliveries=1)(lambda messages: [KeyError("sku")])
    sluice.publish("batch", "a", max_deliveries=2, backoff=3600)
    with pytest.raises(SluiceError, match="failed: KeyError: 'sku'"):
        sluice_jobs.run()

@pytest.mark.parametrize("round", [1, 2])
@both_modes
def test_jobs_and_their_jobs_run(sluice_jobs, commits, round):
    assert connection.in_atomic_block != commits
    Note.objects.create(text="test")
    with transaction.atomic():
        sluice.publish("notes", "rolled back", transaction=connection)
        transaction.set_rollback(True)
    with transaction.atomic():
        receipt = sluice.publish("notes", b"a", transaction=connection, dedup_key="a")
        sluice.publish("notes", "duplicate", transaction=connection, dedup_key="a")
        sluice.publish("notes", "later", transaction=connection, delay=3600)
    sluice_jobs.run()
    assert texts() == ["test", "after a", "a"]
    assert sluice.job(receipt).result(timeout=60) == "test"
    with transaction.atomic():
        sluice.publish("notes", "left for the next test", transaction=connection)

@both_modes
def test_a_hook_uses_the_database_of_the_test(sluice_jobs, commits):
    sluice.publish("copies", "hooked")
    sluice_jobs.run()
    assert texts() == ["hooked", "copies completed with None"]

def test_a_failed_job_fails_the_test(sluice_jobs, db):
    Note.objects.create(text="a")
    sluice.publish("copies", "a")
    with pytest.raises(SluiceError, match="JOB_FAILED") as caught:
        sluice_jobs.run()
    assert isinstance(caught.value.__cause__, IntegrityError)
    sluice.publish_all("copies", ["a", "b"])
    sluice.publish("notes", "c")
    sluice_jobs.run("copies", raise_errors=False)
    assert texts() == ["a", "b"]
    with pytest.raises(ValueError, match="'copy' has no registered handler"):
        sluice_jobs.run("copy")

def test_without_a_database(sluice_jobs):
    sluice.publish("unhandled", "a")
    sluice_jobs.run()

@pytest.mark.django_db
def test_work_until_drained_shares_the_transaction(sluice_jobs, sluice_broker, sluice_client):
    Note.objects.create(text="test")
    with transaction.atomic():
        sluice_client.publish("own", "a", transaction=connection)
    handle = lambda _: Note.objects.create(text=str(texts()))
    sluice_broker.work_until_drained(sluice_client, "own", handle, concurrency=4)
    assert texts() == ["test", "['test']"]

@pytest.mark.django_db
def test_escaping(sluice_broker, sluice_client):
    sluice_client.publish("own", "a")
    handle = lambda _: Note.objects.create(text="leaked")
    threading.Thread(target=sluice_client.work, args=["own", handle]).start()
    sluice_broker.drained("own")

@pytest.mark.django_db
def test_nothing_has_leaked():
    assert texts() == []

@pytest.mark.django_db
def test_another_database_is_not_relayed(sluice_jobs, monkeypatch):
    with transaction.atomic():
        sluice.publish("notes", "real", transaction=connection)
    monkeypatch.setitem(connection.settings_dict, "NAME", "shop")
    with pytest.raises(SluiceError, match="may have real jobs"):
        sluice_jobs.run()
""",
    "test_own_worker.py": """
import threading
import pytest
from shop.models import Note

@pytest.fixture
def run(sluice_broker, sluice_client):
    def handle(message):
        if message.text == "write":
            Note.objects.create(text="leaked")
        return Note.objects.count()

    def run(*texts):
        receipts = [sluice_client.publish("own", text) for text in texts]
        options = {"results": True, "max_deliveries": 1, "concurrency": 1}
        threading.Thread(target=sluice_client.work, args=["own", handle], kwargs=options).start()
        sluice_broker.drained("own", timeout=60)
        return [sluice_client.job(receipt).status().result for receipt in receipts]

    return run

@pytest.mark.django_db
def test_reading(run):
    assert run("read", "read") == [0, 0]

@pytest.mark.django_db
def test_writing(run):
    assert run("read", "write", "read") == [0, None, 0]

@pytest.mark.django_db(transaction=True)
def test_writing_without_a_transaction(run):
    assert run("write") == [1]
""",
    "test_databases.py": """
import asyncio, threading
import pytest
from django.db import IntegrityError, connection, connections, transaction
from django.http import HttpResponse
from django.urls import path
from sluice import SluiceError
from shop.jobs import sluice
from shop.models import Note, Reply

def view(request):
    for alias in ("default", "archive"):
        sluice.publish("copies", alias, transaction=connections[alias])
    return HttpResponse()

urlpatterns = [path("", view)]

class Router:
    def db_for_write(self, model, **_):
        return "archive"

def mode(commits):
    return pytest.mark.django_db(transaction=commits, databases="__all__")

both_modes = pytest.mark.parametrize("commits", [pytest.param(one, marks=mode(one)) for one in (False, True)])

@both_modes
def test_each_outbox_is_relayed_once(sluice_jobs, client, settings, commits):
    settings.DATABASE_ROUTERS = [Router()]
    client.get("/")
    sluice_jobs.run()
    assert sorted(Note.objects.using("archive").values_list("text", flat=True)) == ["archive", "default"]

@mode(True)
def test_a_further_alias_is_relayed_in_its_own_transaction(sluice_jobs):
    with transaction.atomic("twin"):
        sluice.publish("copies", "twin", transaction=connections["twin"])
        sluice_jobs.run()
    assert Note.objects.get().text == "twin"

@pytest.mark.parametrize("alias", ["default", "cache"])
@both_modes
def test_a_commit_checks_foreign_keys(sluice_jobs, commits, alias):
    notes, replies, calls = Note.objects.using(alias), Reply.objects.using(alias), []

    @sluice.handler("replies", max_deliveries=1)
    def handle(message):
        with pytest.raises(IntegrityError):
            replies.create(note_id=-1)
        with transaction.atomic(alias):
            replies.create(note_id=-2)
            notes.create(id=-2, text="in time")
        with transaction.atomic(alias):
            transaction.on_commit(lambda: calls.append("committed"), alias)
            notes.create(text="undone")
            replies.create(note_id=-3)
            calls.append("deferred")

    sluice.publish("replies", "a")
    with pytest.raises(SluiceError, match="JOB_FAILED") as caught:
        sluice_jobs.run()
    assert isinstance(caught.value.__cause__, IntegrityError)
    assert (notes.get().text, replies.get().note_id, calls) == ("in time", -2, ["deferred"])

@mode(False)
def test_a_commit_restores_the_mode_of_each_constraint(sluice_jobs):
    execute = connection.cursor().execute
    execute("CREATE TABLE ranks (a int UNIQUE DEFERRABLE, b int UNIQUE DEFERRABLE INITIALLY DEFERRED)")

    @sluice.handler("ranks", max_deliveries=1)
    def handle(message):
        execute("INSERT INTO ranks VALUES (1, 1)")
        with transaction.atomic():
            execute("INSERT INTO ranks VALUES (2, 1)")
            with pytest.raises(IntegrityError), transaction.atomic():
                execute("INSERT INTO ranks VALUES (1, 3)")
            execute("DELETE FROM ranks WHERE a = 2")

    sluice.publish("ranks", "a")
    sluice_jobs.run()

def waits_for_the_test(message):
    Note.objects.using("twin").create(text="test")

def hangs(message):
    threading.Event().wait()

async def hangs_async(message):
    await asyncio.Event().wait()

@pytest.mark.parametrize("handler", [waits_for_the_test, hangs, hangs_async])
@mode(False)
def test_a_job_ends_at_the_timeout(sluice_jobs, handler):
    Note.objects.create(text="test")
    sluice.handler("stuck", shutdown_timeout=None)(handler)
    sluice.publish("stuck", "a")
    with pytest.raises(SluiceError, match="NOT_DRAINED"):
        sluice_jobs.run(timeout=1)
    assert (Note.objects.count(), Note.objects.using("twin").count()) == (1, 0)

@mode(True)
def test_a_locked_outbox_is_named(sluice_jobs, monkeypatch):
    monkeypatch.setattr("sluice.testing._time_limits.STEP_SECONDS", 1)
    with transaction.atomic("twin"):
        connections["twin"].cursor().execute("LOCK sluice.outbox")
        with pytest.raises(SluiceError, match="TIMEOUT.*locks the outbox"):
            sluice_jobs.run()
""",
    "test_frozen_time.py": """
import os
from datetime import datetime, timedelta, timezone
import freezegun, pytest, time_machine
from django.db import connection, transaction
from sluice import Sluice, SluiceError
from shop.jobs import sluice

PAST, FUTURE = (datetime(year, 6, 1, tzinfo=timezone.utc) for year in (2020, 2090))
CLOCKS = {
    "frozen": lambda: freezegun.freeze_time(PAST),
    "ticking": lambda: freezegun.freeze_time(PAST, tick=True),
    "stepping": lambda: freezegun.freeze_time(PAST, auto_tick_seconds=0.1),
    "time-machine": lambda: time_machine.travel(PAST, tick=False),
}

@pytest.fixture(params=CLOCKS)
def clock(request):
    with CLOCKS[request.param]() as started:
        yield started

@pytest.mark.parametrize(
    "commits", [pytest.param(one, marks=pytest.mark.django_db(transaction=one)) for one in (False, True)]
)
def test_jobs_run_once_and_see_the_clock(clock, sluice_jobs, commits):
    seen = []

    @sluice.handler("dates", max_deliveries=1)
    def handle(message):
        seen.append((message.json()[:4], datetime.now().year))
        clock.move_to(FUTURE)

    with transaction.atomic():
        sluice.publish("dates", PAST.date(), transaction=connection, expires_in=3600)
        sluice.publish("dates", FUTURE, transaction=connection, delay=timedelta(hours=1))
    sluice_jobs.run()
    clock.move_to(PAST + timedelta(days=365))
    sluice_jobs.run(delayed=True)
    assert seen == [("2020", 2020), ("2090", 2021)]

def test_a_plain_client_works_and_times_out(clock, sluice_broker, sluice_client):
    async def handle(message):
        clock.move_to(FUTURE)
        return message.delivery_count

    job = sluice_client.job(sluice_client.publish("own", "a"))
    sluice_broker.work_until_drained(sluice_client, "own", handle, results=True, handler_timeout=60)
    assert job.result(timeout=60) == 1
    with pytest.raises(SluiceError, match="JOB_TIMEOUT"):
        sluice_client.job(sluice_client.publish("own", "b")).result(timeout=0.1)
    with Sluice(os.environ["CLOSED_URL"], timeout=0.1) as lost, pytest.raises(SluiceError, match="UNREACH"):
        lost.publish("own", "c")
""",
}


def run_pytest(tmp_path, file, **variables):
    (tmp_path / "shop").mkdir()
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    options = ["--ds", "settings", "-W", "error", "-p", "sluice.testing.fixtures", "--tb", "short"]
    package = os.environ.get("SLUICE_TEST_PACKAGE", os.path.abspath("../.."))
    env = {**os.environ, "SLUICE_TEST_PACKAGE": package, **variables}
    command = [sys.executable, "-m", "pytest", *options, file]
    ended = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, timeout=4 * LIMIT)
    return ended.stdout + ended.stderr


def test_views_and_jobs_are_tested_together(tmp_path, closed_url):
    output = run_pytest(tmp_path, "test_shop.py", CLOSED_URL=closed_url)
    assert "19 passed, 1 error in" in output, output
    assert "ERROR at teardown of test_escaping" in output
    assert "django_db(transaction=True)" in output
    assert "being accessed by other users" not in output


@pytest.mark.parametrize("variant", ["pool", "memory"])
def test_a_worker_of_the_test_may_read_but_not_write(tmp_path, variant):
    output = run_pytest(tmp_path, "test_own_worker.py", VARIANT=variant)
    assert "3 passed, 1 error in" in output, output
    assert "ERROR at teardown of test_writing _" in output


def test_jobs_run_with_a_replica_and_several_databases(tmp_path, closed_url):
    output = run_pytest(tmp_path, "test_databases.py", VARIANT="several", CLOSED_URL=closed_url)
    assert "12 passed in" in output, output


def test_jobs_run_while_time_is_frozen_or_moved(tmp_path, closed_url):
    output = run_pytest(tmp_path, "test_frozen_time.py", CLOSED_URL=closed_url)
    assert "12 passed in" in output, output
