"""
Fills a queue with jobs of 1 kB, and drains it for `npm run bench -- python`.

Arguments: `sluice`, `command`, `prefetch` or one of Celery's pools, the server's URL, the queue, the number
of jobs and that of handlers. It prints a line at the first job and at the last, and waits to be killed.
"""

import os
import secrets
import subprocess
import sys
import tempfile

JOB_BYTES = 1000

# The worker command imports this module again, with other arguments.
system, url, queue, *counts = os.environ.setdefault("DRAIN_ARGUMENTS", " ".join(sys.argv[1:])).split()
JOB_COUNT, CONCURRENCY = map(int, counts)
if __name__ == "__main__":
    bodies = [secrets.token_hex(JOB_BYTES // 2) for _ in range(JOB_COUNT)]
    counter = tempfile.TemporaryFile()  # noqa: SIM115
    os.environ["DRAIN_COUNTER"] = f"/proc/{os.getpid()}/fd/{counter.fileno()}"


def handle(body):
    """Counts the jobs of all processes in the length of a file."""
    assert len(body) == JOB_BYTES
    descriptor = os.open(os.environ["DRAIN_COUNTER"], os.O_WRONLY | os.O_APPEND)
    os.write(descriptor, b".")
    if os.lseek(descriptor, 0, os.SEEK_CUR) in (1, JOB_COUNT):
        os.write(1, b"mark\n")
    os.close(descriptor)


def drain_with_sluice():
    from sluice import Sluice

    sluice = Sluice(url)
    sluice.publish_all(queue, bodies)
    sluice.work(queue, lambda message: handle(message.text), concurrency=CONCURRENCY)


def drain_with_celery(pool):
    from celery import Celery

    app = Celery(broker=url)
    # Late acks give at-least-once delivery, as in Sluice.
    app.conf.update(task_default_queue=queue, task_acks_late=True, task_ignore_result=True)
    task = app.task(handle, name="handle")
    for body in bodies:
        task.delay(body)
    options = [f"--pool={pool}", f"--concurrency={CONCURRENCY}", "--loglevel=ERROR"]
    if pool == "threads":
        # With a limited prefetch, this pool is idle for most of the time.
        options.append("--prefetch-multiplier=0")
    app.start(["--quiet", "worker", *options, "--without-gossip", "--without-mingle", "--without-heartbeat"])


def drain_with_command(*flags):
    from sluice import Sluice

    Sluice(url).publish_all(queue, bodies)
    command = [sys.executable, "-m", "sluice", "worker", "drain", "--processes", str(CONCURRENCY), *flags]
    subprocess.run(command, cwd=os.path.dirname(__file__), stderr=subprocess.DEVNULL, check=True)


if __name__ != "__main__":
    from sluice import Sluice

    Sluice(url).handler(queue)(lambda message: handle(message.text))
elif system == "sluice":
    drain_with_sluice()
elif system == "command":
    drain_with_command()
elif system == "prefetch":
    # As many as Celery prefetches by default.
    drain_with_command("--prefetch", str(4 * CONCURRENCY))
else:
    drain_with_celery(system)
