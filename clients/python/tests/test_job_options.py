from datetime import timedelta

import pytest

from sluice import JobError, Sluice
from sluice.testing import make_message

from running import LIMIT, Workers, until


def test_the_message_the_status_and_on_failed_follow_the_options_of_the_job(url, topic):
    seen = []

    def on_failed(message, _):
        seen.append((message.priority, message.max_deliveries, message.is_last_attempt))

    with Sluice(url, on_failed=on_failed) as sluice, Workers(sluice, topic) as workers:
        job = sluice.job(sluice.publish(topic, "a", priority=4, max_deliveries=2, backoff=0.01))
        sluice.request("POST", "/consumer/register", {"topic": topic, "group": "workers", "ack": "each"})
        status = job.status()
        assert (status.priority, status.max_deliveries, status.stalls) == (4, 2, 0)
        workers.start(lambda _: 1 / 0, max_deliveries=1, retry_delay=3600)
        with pytest.raises(JobError, match="JOB_FAILED"):
            job.result(LIMIT)
        until(lambda: len(seen) == 2)
    assert sorted(seen) == [(4, 2, False), (4, 2, True)]


def test_a_listed_schedule_keeps_the_options_of_its_jobs(sluice, topic):
    sluice.schedule(topic, "s", "a", every=3600, priority=-2, max_deliveries=3, backoff=2)
    (info,) = sluice.schedules(topic)
    expected = {
        "priority": -2,
        "max_deliveries": 3,
        "retry_delay": timedelta(seconds=2),
        "retry_jitter": True,
    }
    assert info.options.items() >= expected.items()
    assert not sluice.schedule(topic, info.id, info.value, **info.options).changed


def test_a_test_message_has_a_priority_and_a_limit():
    message = make_message("a", priority=3, delivery_count=2, max_deliveries=2)
    assert (message.priority, message.max_deliveries, message.is_last_attempt) == (3, 2, True)
