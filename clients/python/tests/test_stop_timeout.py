"""What a job is charged when it outlasts the timeout of a stop."""

import asyncio
import threading
from contextlib import suppress

import pytest

from sluice import Sluice

from running import LIMIT, in_thread, until

STOP_ERROR = "The worker shut down before the handler had finished."


class Group:
    """A group whose leases no test can wait for, and whose workers each have their own client."""

    def __init__(self, sluice, url, topic):
        self._sluice, self._url, self._topic = sluice, url, topic
        self.ended = threading.Event()
        #: For each call of `on_failed`, whether the attempt was the last.
        self.failures = []
        self._clients = []

    def create(self, **settings):
        self._sluice.request("POST", "/topics", {"topic": self._topic})
        fields = {"group": "workers", "ack": "each", "lease_ms": 3_600_000, "max_deliveries": 1, **settings}
        self._sluice.request("POST", "/consumer/register", {"topic": self._topic, **fields})

    def set_max_stalls(self, value):
        self._sluice.request("PATCH", "/groups/workers", {"topic_name": self._topic, "max_stalls": value})

    def add(self, **options):
        return self._sluice.job(self._sluice.publish(self._topic, "long", **options))

    def connect(self):
        def on_failed(message, _):
            self.failures.append(message.is_last_attempt)

        self._clients.append(Sluice(self._url, on_failed=on_failed))
        return self._clients[-1]

    def start(self, handler=None, **options):
        """Returns the worker's client, and the list of the messages that it has started."""
        client, running = self.connect(), []

        def handle(message):
            running.append(message)
            return handler(message) if handler else self.ended.wait(LIMIT)

        in_thread(client.work, self._topic, handle, **options)
        return client, running

    def interrupt(self, handler=None):
        client, running = self.start(handler)
        until(lambda: running)
        client.close(timeout=0)

    def close(self):
        self.ended.set()
        for client in self._clients:
            client.close(timeout=0)


@pytest.fixture
def group(sluice, url, topic):
    created = Group(sluice, url, topic)
    yield created
    created.close()


def charge_of(job):
    until(lambda: job.status().state != "active")
    status = job.status()
    return status.state, status.attempts, status.stalls, status.error


STALLED = ("retrying", 0, 1, None)
FAILED = ("failed", 1, 0, STOP_ERROR)


def return_at_stop(message):
    message.progress(50)
    message.stopping.wait(LIMIT)


def raise_at_stop(message):
    message.stopping.wait(LIMIT)
    raise InterruptedError


@pytest.mark.parametrize("handler", [None, return_at_stop, raise_at_stop])
def test_a_stop_uses_a_stall_instead_of_the_jobs_own_attempt(group, handler):
    group.create(max_deliveries=5, max_stalls=1)
    job = group.add(max_deliveries=1)
    group.interrupt(handler)
    assert (charge_of(job), group.failures) == (STALLED, [])


def test_cancelling_an_async_batch_worker_uses_a_stall_of_each_job(group, topic):
    group.create(max_stalls=1)
    jobs = [group.add(), group.add()]

    async def run():
        started = asyncio.Event()

        async def handle(_):
            started.set()
            await asyncio.Event().wait()

        worker = asyncio.create_task(group.connect().work_batch_async(topic, handle, shutdown_timeout=0))
        await asyncio.wait_for(started.wait(), LIMIT)
        worker.cancel()
        with suppress(asyncio.CancelledError):
            await worker

    asyncio.run(run())
    assert ([charge_of(job) for job in jobs], group.failures) == ([STALLED, STALLED], [])


@pytest.mark.parametrize("max_stalls", [0, 1])
def test_a_job_without_a_stall_left_uses_up_its_attempts(group, max_stalls):
    group.create(max_deliveries=3, max_stalls=max_stalls)
    job = group.add()
    for _ in range(max_stalls + 3):
        group.interrupt(return_at_stop)
    assert (charge_of(job), group.failures) == (("failed", 3, 0, STOP_ERROR), [False, False, True])


@pytest.mark.parametrize(
    ("max_deliveries", "charge"), [(5, ("retrying", 3, 1, STOP_ERROR)), (3, ("failed", 3, 0, STOP_ERROR))]
)
def test_a_job_that_has_failed_since_its_last_stall_uses_an_attempt(group, max_deliveries, charge):
    def fail_twice(message):
        # The third attempt is the first that arrives without `last_attempt`.
        if message.delivery_count <= 2:
            raise ValueError
        return_at_stop(message)

    group.create(max_deliveries=max_deliveries, max_stalls=1, retry_delay_ms=0)
    job = group.add()
    group.interrupt(return_at_stop)
    client, running = group.start(fail_twice)
    until(lambda: len(running) == 3)
    client.close(timeout=0)
    assert (charge_of(job), group.failures) == (charge, [False, False, max_deliveries == 3])


@pytest.mark.parametrize(
    ("before", "after", "charges"), [(1, None, [STALLED, FAILED]), (None, 1, [FAILED, STALLED])]
)
def test_the_max_stalls_at_each_delivery_applies(group, before, after, charges):
    group.create(max_stalls=before)
    client, running = group.start(return_at_stop, concurrency=2)
    earlier = group.add()
    until(lambda: len(running) == 1)
    group.set_max_stalls(after)
    later = group.add()
    until(lambda: len(running) == 2)
    client.close(timeout=0)
    assert ([charge_of(earlier), charge_of(later)], group.failures) == (charges, [True])
