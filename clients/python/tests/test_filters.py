import queue

import pytest

from sluice import JobError, OutgoingMessage, SluiceError

from running import LIMIT, in_thread, topics


def test_a_group_receives_only_the_matches(sluice, topic, workers):
    events = [
        ("order.paid", "eu-1"),
        ("order.new", "eu-1"),
        ("refund.made", "test-1"),
        ("refund.made", "eu-2"),
    ]
    receipts = sluice.publish_all(
        topic, [OutgoingMessage(kind, key=key, headers={"type": kind}) for kind, key in events]
    )
    received = queue.Queue()
    wanted = {"headers": {"type": ("order.paid", {"prefix": "refund."})}, "key": {"not": {"prefix": "test-"}}}
    workers.start(received.put, filter=wanted)
    assert [received.get(timeout=LIMIT).offset for _ in range(2)] == [0, 3]
    with pytest.raises(JobError, match="JOB_UNKNOWN"):
        sluice.job(receipts[1]).result(LIMIT)
    with pytest.raises(SluiceError, match="GROUP_MISMATCH"):
        in_thread(sluice.work, topic, print, filter={"key": "other"}).result(LIMIT)


@pytest.mark.parametrize("malformed", [{}, {"value": "a"}, {"key": []}, {"headers": {"type": None}}])
def test_a_malformed_filter_creates_nothing(sluice, topic, malformed):
    with pytest.raises(SluiceError, match="INVALID_REQUEST"):
        in_thread(sluice.work, topic, print, filter=malformed).result(LIMIT)
    assert topic not in topics(sluice)
