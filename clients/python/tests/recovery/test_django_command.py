"""`manage.py sluice_worker` in a project of its own, with PostgreSQL."""

import os
import signal
import socket
import subprocess
import sys
import time

import psycopg
import pytest

from sluice import JobError

from running import LIMIT, until

DATABASE_URL = os.environ["SLUICE_TEST_DATABASE_URL"]

FILES = {
    "manage.py": """
import fcntl, os, socket
print("top level")
if __name__ == "__main__":
    os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
    import shop
    shop.set_up = "by manage.py"
    if "PORT" in os.environ:
        listener = socket.create_server(("127.0.0.1", int(os.environ["PORT"])))
    if os.environ.get("LOCK") == "file":
        lock = open("worker.lock", "w")
        fcntl.flock(lock, fcntl.LOCK_EX)
    if os.environ.get("LOCK") == "database":
        import psycopg
        lock = psycopg.connect(os.environ["SLUICE_TEST_DATABASE_URL"], autocommit=True)
        lock.execute("SELECT pg_advisory_lock(hashtext(%s))", [os.environ["TOPIC"]])
    from django.core.management import execute_from_command_line
    execute_from_command_line()
""",
    "settings.py": """
import decimal, os
from psycopg.conninfo import conninfo_to_dict
decimal.getcontext().rounding = decimal.ROUND_HALF_UP
options = conninfo_to_dict(os.environ["SLUICE_TEST_DATABASE_URL"], application_name=os.environ["TOPIC"])
if "POOL" in os.environ:
    options["pool"] = True
database = {"NAME": options.pop("dbname"), "OPTIONS": options}
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", **database}}
SECRET_KEY, ROOT_URLCONF, INSTALLED_APPS = "x", "urls", ["sluice.django", "shop"]
""",
    "urls.py": "import other_jobs\nurlpatterns = []",
    "other_jobs.py": "from shop.jobs import sluice\nsluice.handler('other')(print)",
    "shop/__init__.py": "set_up = None",
    "shop/jobs.py": """
import asyncio, decimal, os, sys, time
import psycopg, psycopg2, shop
from asgiref.sync import sync_to_async
from django.db import connection
from sluice import HandlerTimeout, Sluice

TOPIC = os.environ["TOPIC"]
INSERT = "INSERT INTO purchases SELECT %s, %s FROM pg_sleep(%s)"
COUNT = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND query LIKE %s"
sluice = Sluice(os.environ["SLUICE_URL"])

@sluice.handler(TOPIC, results=True, order="key", max_deliveries=1, lease=3600)
@sluice.handler(f"{TOPIC}-limited", results=True, order="key", max_deliveries=1, handler_timeout=2)
def handle(message):
    message.progress(os.getpid())
    match message.text.split():
        case ["describe"]:
            rounded = str(decimal.Decimal("2.665").quantize(decimal.Decimal("0.01")))
            decimal.getcontext().rounding = decimal.ROUND_DOWN
            return [shop.set_up, "urls" in sys.modules, rounded]
        case ["count"]:
            with connection.cursor() as cursor:
                cursor.execute(COUNT, [f"%{TOPIC}%"])
                return cursor.fetchone()[0]
        case ["clean", driver]:
            own = globals()[driver].connect(os.environ["SLUICE_TEST_DATABASE_URL"])
            own.autocommit = True
            try:
                own.cursor().execute(f"INSERT INTO purchases SELECT '{TOPIC}', 1 FROM pg_sleep(3600)")
            except HandlerTimeout:
                own.cursor().execute(INSERT, [TOPIC, 2, 0])
        case ["stubborn"]:
            while True:
                try:
                    connection.cursor().execute(INSERT, [TOPIC, 1, 3600])
                except BaseException:
                    pass
        case ["sleep"]:
            connection.cursor().execute(INSERT, [TOPIC, 1, 3600])

def insert_later():
    time.sleep(2)
    connection.cursor().execute(INSERT, [TOPIC, 1, 0])

@sluice.handler(f"{TOPIC}-async", results=True, order="key", max_deliveries=1, handler_timeout=2)
@sluice.handler(f"{TOPIC}-unlimited", results=True, order="key", max_deliveries=1, lease=6)
async def handle_async(message):
    if message.text == "give up":
        await asyncio.wait_for(sync_to_async(insert_later)(), 0.5)
    return await sync_to_async(handle)(message)
""",
}


@pytest.fixture
def start(programs, topic, tmp_path):
    (tmp_path / "shop").mkdir()
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)

    def start(*flags, **env):
        command = [sys.executable, "manage.py", "sluice_worker", "--processes", "1", *flags]
        return programs.run(
            command, cwd=tmp_path, env={**os.environ, "TOPIC": topic, **env}, stderr=subprocess.STDOUT
        )

    return start


@pytest.fixture
def submit(sluice, topic):
    return lambda text, suffix="": sluice.job(sluice.publish(topic + suffix, text, key="ada"))


@pytest.fixture
def query():
    with psycopg.connect(DATABASE_URL, autocommit=True) as connection:
        yield lambda sql, *parameters: connection.execute(sql, parameters).fetchall()


@pytest.fixture
def sleeping(query, topic):
    sql = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND query LIKE %s"
    return lambda: query(sql, f"%{topic}%")


def output_of(command):
    command.terminate()
    output = command.communicate(timeout=LIMIT)[0]
    assert command.returncode == 0, output
    return output


def test_a_process_is_the_same_application_as_its_command(start, submit):
    command = start("shop.jobs")
    assert [submit("describe").result(LIMIT) for _ in range(2)] == [["by manage.py", True, "2.67"]] * 2
    output = output_of(command)
    assert (output.count("top level"), "Skipping other " in output, "Handling other" in output) == (
        2,
        True,
        False,
    )


def test_a_script_that_cannot_run_twice_still_works(start, submit):
    with socket.create_server(("127.0.0.1", 0)) as unused:
        port = unused.getsockname()[1]
    command = start(PORT=str(port))
    assert submit("describe").result(LIMIT) == [None, False, "2.67"]
    assert "will lack the set-up" in output_of(command)


@pytest.mark.parametrize(
    ("lock", "reason"), [("file", "a file lock that the command itself holds"), ("database", "not started")]
)
def test_a_script_that_takes_a_lock_still_works(start, submit, lock, reason):
    command = start("--processes", "2", LOCK=lock)
    assert submit("describe").result(2 * LIMIT) == [None, False, "2.67"]
    output = output_of(command)
    assert (reason in output, "will lack the set-up" in output) == (True, True)


@pytest.mark.parametrize(
    ("text", "suffix"), [("sleep", "-limited"), ("stubborn", "-limited"), ("sleep", "-async")]
)
def test_a_statement_ends_with_its_time_limit(start, submit, text, suffix):
    start("--processes", "2")
    slow, following = submit(text, suffix), submit("count", suffix)
    assert following.result(LIMIT) == 0
    assert "still running" in slow.status().error


@pytest.mark.parametrize("driver", ["psycopg", "psycopg2"])
def test_a_handler_can_use_its_connection_to_clean_up(start, submit, query, sleeping, topic, driver):
    start("--cleanup-timeout", str(LIMIT))
    with pytest.raises(JobError, match="still running"):
        submit(f"clean {driver}", "-limited").result(LIMIT)
    assert (query("SELECT cents FROM purchases WHERE customer = %s", topic), sleeping()) == ([(2,)], [])


@pytest.mark.parametrize("fault", ["crash", "forced stop"])
def test_a_statement_ends_before_its_killed_job_fails(start, submit, sleeping, fault):
    command, slow = start("--shutdown-timeout", "0"), submit("sleep")
    until(sleeping)
    pid = until(lambda: slow.status().progress)
    os.kill(*((pid, signal.SIGKILL) if fault == "crash" else (command.pid, signal.SIGTERM)))
    deadline = time.monotonic() + LIMIT
    while slow.status().state == "active":
        assert time.monotonic() < deadline
    assert sleeping() == []


def test_a_statement_ends_after_the_supervisor_is_killed(start, submit, sleeping):
    command = start()
    submit("sleep")
    until(sleeping)
    command.kill()
    assert until(lambda: not sleeping())


def test_the_pool_hands_out_no_broken_connection(start, submit, query, topic):
    start(POOL="true")
    assert submit("count").result(LIMIT) == 0
    sessions = "FROM pg_stat_activity WHERE application_name = %s"
    until(lambda: len(query(f"SELECT pid {sessions}", topic)) == 4)
    query(f"SELECT pg_terminate_backend(pid, 60000) {sessions}", topic)
    assert [submit("count").result(LIMIT) for _ in range(5)] == [0] * 5


def test_an_async_job_holds_its_key_until_its_threads_have_ended(start, submit, query, sleeping, topic):
    start()
    with pytest.raises(JobError, match="TimeoutError"):
        submit("give up", "-unlimited").result(LIMIT)
    assert query("SELECT cents FROM purchases WHERE customer = %s", topic) == [(1,)]
    cancelled, following = submit("sleep", "-unlimited"), submit("count", "-unlimited")
    until(sleeping)
    cancelled.cancel()
    assert following.result(LIMIT) == 0
