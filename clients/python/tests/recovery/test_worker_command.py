import json
import os
import signal
import socket
import subprocess
import sys
import time
from datetime import datetime, timedelta, timezone
from http.client import HTTPConnection

import pytest

from sluice import JobError, SluiceError

from running import LIMIT, PROGRAMS, stored, until


@pytest.fixture
def start(programs, topic, tmp_path):
    (tmp_path / "jobs.py").symlink_to(PROGRAMS / "pooled_jobs.py")

    def start(*flags, modules=("jobs",), **options):
        command = [sys.executable, "-m", "sluice", "worker", *modules, "--processes", "1", *flags]
        env = {**os.environ, "TOPIC": topic, "OPTIONS": json.dumps(options)}
        return programs.run(command, cwd=tmp_path, env=env, stderr=subprocess.STDOUT)

    return start


@pytest.fixture
def submit(sluice, topic):
    return lambda text, suffix="", **options: sluice.job(sluice.publish(topic + suffix, text, **options))


def status_once(job, condition):
    def check():
        try:
            status = job.status()
        except SluiceError:
            # The group does not exist yet.
            return None
        return status if condition(status) else None

    return until(check)


def pid_of(job):
    return status_once(job, lambda status: status.progress).progress


def error_of(job):
    with pytest.raises(JobError, match="JOB_FAILED") as caught:
        job.result(LIMIT)
    return caught.value.status.error


def output_of(command, code):
    """The output ends only when every descendant has ended too."""
    output = command.communicate(timeout=LIMIT)[0]
    assert command.returncode == code, output
    return output


def test_one_process_runs_the_handlers_of_several_topics(start, submit):
    good, bad = submit("1.50", "-batch"), submit("bad", "-batch")
    command = start()
    assert (good.result(LIMIT), error_of(bad)) == ("1.50", "ValueError: bad")
    assert error_of(submit("raise")) == "UnrecoverableError: no such user"
    for job in [("watch", ""), ("extend", ""), ("watch", "-async")]:
        cancelled = submit(*job)
        pid_of(cancelled)
        cancelled.cancel()
        with pytest.raises(JobError, match="JOB_CANCELLED"):
            cancelled.result(LIMIT)
    assert [submit("a", suffix).result(LIMIT) for suffix in ("", "-async")] == [["a", 1]] * 2
    assert [submit(f"terminate {pause}").result(LIMIT) for pause in (0, 0.2)] == [-signal.SIGTERM] * 2
    command.terminate()
    assert "Replacing" not in output_of(command, 0)


def test_a_crash_or_a_time_limit_fails_only_the_job_at_fault(start, submit, tmp_path):
    command = start("--processes", "2")
    bystander = submit("wait")
    pid_of(bystander)
    crash, gil, watch = submit("crash"), submit("gil 3600", "-limited"), submit("watch", "-limited")
    queued = submit("a", "-async")
    assert error_of(crash) == "The process exited with code 7."
    assert error_of(gil) == error_of(watch) == "The handler was still running after 1 s."
    assert "sleep_with_gil" in gil.status().stack
    (tmp_path / "proceed").touch()
    assert (bystander.result(LIMIT), queued.result(LIMIT)) == (["wait", 1], ["a", 1])
    command.terminate()
    output_of(command, 0)


def test_a_crash_uses_a_stall_and_other_failures_use_an_attempt(start, submit, tmp_path):
    command = start("--log-jobs", max_stalls=1)
    killed = submit("wait")
    os.kill(pid_of(killed), signal.SIGKILL)
    (tmp_path / "proceed").touch()
    assert killed.result(LIMIT) == ["wait", 1]
    poison = submit("crash", max_deliveries=3)
    assert (error_of(poison), poison.status().attempts) == ("The process exited with code 7.", 1)
    assert error_of(submit("watch", "-limited")) == "The handler was still running after 1 s."
    assert error_of(submit("bad", "-batch")) == "ValueError: bad"
    command.terminate()
    assert output_of(command, 0).count("and stalled.") == 2


def test_holding_the_gil_loses_no_lease_and_a_waiting_job_can_expire(start, submit, tmp_path):
    start(lease=9, max_deliveries=5)
    job = submit("gil 11")
    until((tmp_path / "holding").exists)
    waiting = submit("1", "-batch")
    assert (job.result(LIMIT), waiting.result(LIMIT)) == (["gil 11", 1], "1")
    assert job.status().attempts == waiting.status().attempts == 1

    pid_of(submit("wait"))
    late = submit("a", "-async", expires_in=1)
    deadline = datetime.now(timezone.utc) + timedelta(seconds=1.1)
    until(lambda: datetime.now(timezone.utc) > deadline)
    (tmp_path / "proceed").touch()
    assert error_of(late) == "expired"


def test_sigterm_to_all_processes_finishes_running_jobs_and_releases_the_rest(start, submit, tmp_path):
    command = start()
    running = submit("wait")
    pid = pid_of(running)
    waiting = submit("a", "-async")
    command.terminate()
    os.kill(pid, signal.SIGTERM)
    start()
    assert waiting.result(LIMIT) == ["a", 1]
    (tmp_path / "proceed").touch()
    output_of(command, 0)
    assert running.result(LIMIT) == ["wait", 1]


@pytest.mark.parametrize(
    ("flags", "signals"),
    [(["--shutdown-timeout", "0"], [signal.SIGTERM]), ([], [signal.SIGTERM, signal.SIGINT])],
)
def test_a_forced_stop_kills_and_nacks(start, submit, tmp_path, flags, signals):
    command, job = start(*flags), submit("gil 3600")
    until((tmp_path / "holding").exists)
    for number in signals:
        command.send_signal(number)
    output_of(command, 0)
    assert "shut down" in error_of(job)


def test_a_killed_supervisor_leaves_no_process(start, submit, tmp_path):
    command = start("--processes", "2")
    submit("gil 3600")
    until((tmp_path / "holding").exists)
    command.kill()
    output_of(command, -signal.SIGKILL)


@pytest.mark.parametrize(("fault", "text"), [("broken", "a bad deploy"), ("renamed", "changed on disk")])
def test_a_crash_loop_ends_the_command_and_costs_no_attempt(start, submit, tmp_path, fault, text):
    command, first = start(), submit("a")
    first.result(LIMIT)
    (tmp_path / fault).touch()
    os.kill(pid_of(first), signal.SIGKILL)
    job = submit("b")
    assert output_of(command, 1).count(f"{text}{'.' if fault == 'renamed' else os.linesep}") == 5
    (tmp_path / fault).unlink()
    start()
    assert job.result(LIMIT) == ["b", 1]


def test_one_failed_worker_ends_the_command(sluice, topic, start, submit, tmp_path):
    (tmp_path / "metrics.py").write_text("import threading; threading.Timer(3600, print).start()")
    command = start(modules=["jobs", "metrics"])
    submit("a").result(LIMIT)
    sluice.request("DELETE", f"/topics/{topic}")
    assert f"The worker of {topic} is stopping" in output_of(command, 1)


def test_mistakes_are_reported_at_the_start(start, tmp_path):
    (tmp_path / "again.py").symlink_to(tmp_path / "jobs.py")
    assert "No module named 'missing'" in output_of(start(modules=["missing"]), 1)
    assert "have no handler" in output_of(start(modules=["json"]), 1)
    assert "Two handlers" in output_of(start(modules=["jobs", "again"]), 1)
    assert "must be from 1" in output_of(start("--processes", "0"), 2)
    assert "with a unit" in output_of(start("--max-memory-per-process", "500000"), 2)
    assert "'mail' has no handler" in output_of(start("--topics", "mail"), 1)
    assert "needs --health-port" in output_of(start("--health-host", "127.0.0.1"), 1)
    assert "Did you mean 'backoff'" in output_of(start(backof=1), 1)


def test_an_exit_with_code_0_fails_the_job_and_client_options_apply(sluice, topic, start, submit):
    command = start()
    assert error_of(submit("exit sys")) == "SystemExit: 0"
    assert error_of(submit("exit os")) == "The process exited with code 0."
    assert submit("fork").result(LIMIT) == 3
    assert submit("publish").result(LIMIT) == "2j"
    assert stored(sluice, f"{topic}-out")[0]["headers"] == {"from": "publish"}
    os.killpg(command.pid, signal.SIGINT)
    assert "KeyboardInterrupt" not in output_of(command, 0)


def test_a_detached_fork_does_not_hide_a_death_in_mid_message(start, submit, tmp_path):
    start()
    try:
        first = submit("detach")
        first.result(LIMIT)
        until((tmp_path / "detached").exists)
        os.kill(pid_of(first), signal.SIGSTOP)
        # It does not fit into the pipe, and its time limit kills the stopped process.
        large = submit("a" * 900_000, "-limited")
        assert status_once(large, lambda status: status.state == "completed").attempts == 1
    finally:
        (tmp_path / "proceed").touch()


def test_a_time_limit_shows_where_the_handler_hung_and_lets_it_clean_up(start, submit, tmp_path):
    command = start("--handler-timeout", "1", "--cleanup-timeout", str(LIMIT))
    for suffix, line in [("", "time.sleep(3600)"), ("-async", "await asyncio.sleep(3600)")]:
        job = submit("hang", suffix)
        assert "still running" in error_of(job)
        assert line in job.status().stack
    assert (tmp_path / "cleaned").exists()
    command.terminate()
    assert output_of(command, 0).count("sleep(3600)") == 2


def test_only_the_chosen_topics_are_handled(start, submit, topic):
    command = start("--topics", f"{topic}, {topic}-batch,{topic}-async", "--exclude-topics", f"{topic}-batch")
    assert [submit("a", suffix).result(LIMIT) for suffix in ("", "-async")] == [["a", 1]] * 2
    command.terminate()
    assert output_of(command, 0).count("Handling") == 2


def test_a_worn_process_is_replaced_and_each_attempt_is_logged(start, submit):
    command = start("--max-jobs-per-process", "3", "--max-memory-per-process", "0.15 GiB", "--log-jobs")
    pids = []
    for text in ["a", "raise", "a", "grow", "a", "crash"]:
        job = submit(text)
        pids.append(status_once(job, lambda status: status.state in ("completed", "failed")).progress)
    assert [pids.index(pid) for pid in pids] == [0, 0, 0, 3, 4, 4]
    command.terminate()
    output = output_of(command, 0)
    assert all(
        text in output for text in ["has run 3 jobs", "has grown to", f"Attempt 1 at job {job.id} took"]
    )
    assert [output.count(text) for text in ["and succeeded.", "and failed: '"]] == [4, 2]


def test_the_health_checks_follow_the_command(start, submit, tmp_path):
    def status_of(check):
        connection = HTTPConnection("127.0.0.1", port, timeout=LIMIT)
        try:
            connection.request("GET", f"/health/{check}")
            return connection.getresponse().status
        except ConnectionRefusedError:
            return None
        finally:
            connection.close()

    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        assert "Cannot serve the health checks" in output_of(start("--health-port", str(port)), 1)
    command = start("--health-port", str(port))
    until(lambda: status_of("ready") == 200)
    pid_of(submit("wait"))
    command.terminate()
    until(lambda: status_of("ready") == 503)
    assert (status_of("live"), status_of("other")) == (200, 404)
    (tmp_path / "proceed").touch()
    output_of(command, 0)


def test_a_job_in_time_order_that_is_cancelled_while_it_waits_does_not_start(start, submit, tmp_path):
    start(order="time", window=0.001)
    assert submit("a", "-async").result(LIMIT) == ["a", 1]
    # The pauses let the topic long-poll again, lease the job, and hold it for longer than 250 ms.
    time.sleep(1)
    pid_of(submit("wait"))
    waiting = submit("a", "-async")
    time.sleep(1)
    waiting.cancel()
    time.sleep(0.5)
    (tmp_path / "proceed").touch()
    with pytest.raises(JobError, match="JOB_CANCELLED"):
        waiting.result(LIMIT)


def test_prefetched_jobs_are_released_behind_a_slow_one(sluice, topic, start, tmp_path):
    def count(state):
        return sluice.request("GET", f"/topics/{topic}/job-counts")[state]["count"]

    jobs = [sluice.job(one) for one in sluice.publish_all(topic, ["a"] * 200 + ["wait"] + ["a"] * 50)]
    start("--prefetch", "50", max_deliveries=2)
    pid_of(jobs[200])
    until(lambda: count("active") == 1)
    (tmp_path / "proceed").touch()
    assert [job.result(LIMIT)[1] for job in jobs] == [1] * len(jobs)


def test_the_hooks_receive_what_a_process_has_returned_or_raised(start, submit, tmp_path):
    (tmp_path / "hooked.py").symlink_to(PROGRAMS / "hooked_jobs.py")
    jobs = [submit(text) for text in ("crashes", "raises", "returns", "unpicklable", "unrestorable")]
    command = start(modules=("hooked",))
    for job in jobs:
        status_once(job, lambda status: status.state in ("completed", "failed"))
    command.terminate()
    assert sorted(line for line in output_of(command, 0).splitlines() if line.startswith("hook ")) == [
        "hook crashes SluiceError True NACKED: The process exited with code 7.",
        "hook raises KeyError True 'a'",
        "hook returns {7}",
        "hook unpicklable None",
        "hook unrestorable SluiceError True NACKED: Unrestorable: a b",
    ]
