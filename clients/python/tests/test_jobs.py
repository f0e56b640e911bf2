import asyncio
import json
import threading
from datetime import timedelta
from functools import partial
from pathlib import Path

import pytest

from sluice import JobError, SluiceError, UnrecoverableError

from proxy import Response, failure
from running import LIMIT

IDS = json.loads((Path(__file__).parents[3] / "libs/contracts/test/job-ids.json").read_bytes())


def content_of(message):
    return (message.bytes, message.key, message.headers, message.dedup_key, message.is_tombstone)


def test_a_job_has_the_data_that_its_handler_receives(sluice, topic, workers):
    sluice.request("POST", "/topics", {"topic": topic})
    sluice.request("POST", "/consumer/register", {"topic": topic, "group": "workers", "ack": "each"})
    options = {"key": b"\xff", "headers": {"a": "b"}, "dedup_key": "a/b?", "delay": timedelta(hours=1)}
    job = sluice.job(sluice.publish(topic, {"to": "é"}, **options))
    delayed = job.data()
    assert (delayed.json(), job.status().receipt_id) == ({"to": "é"}, job.id)
    received = []
    workers.start(received.append)
    job.promote()
    job.result(LIMIT)
    assert content_of(delayed) == content_of(received[0]) == content_of(asyncio.run(job.data_async()))
    status = job.status()
    assert status.receipt_id == job.id != status.id

    binary = sluice.job(sluice.publish(topic, b"\xfe"))
    assert (binary.data().bytes, binary.status().receipt_id) == (b"\xfe", binary.id)
    with pytest.raises(SluiceError, match="not UTF-8"):
        binary.data().json()
    with pytest.raises(SluiceError, match="JOB_DATA_NOT_FOUND"):
        sluice.job("key:missing", topic=topic).data()


def test_only_a_failed_job_is_discarded(sluice, topic, workers):
    def handle(message):
        if message.text == "fail":
            raise UnrecoverableError

    failed, completed = (sluice.job(sluice.publish(topic, text)) for text in ("fail", "pass"))
    workers.start(handle)
    completed.result(LIMIT)
    with pytest.raises(JobError, match="JOB_FAILED"):
        failed.result(LIMIT)
    assert [job.discard() for job in (failed, failed, completed)] == [True, False, False]
    assert (failed.status().state, completed.status().state) == ("unknown", "completed")
    assert (completed.discard(states=["completed"]), completed.status().state) == (True, "unknown")


def test_a_job_that_its_ack_discards_is_unknown_but_has_its_result(sluice, topic, workers):
    job = sluice.job(sluice.publish(topic, "question"))
    workers.start(lambda message: message.ack(result=42, discard=True))
    assert (job.result(LIMIT), job.status().state) == (42, "unknown")
    assert (job.result(LIMIT), asyncio.run(job.result_async(LIMIT))) == (42, 42)


@pytest.mark.parametrize("name", IDS["valid"])
def test_a_valid_job_id_is_accepted(sluice, name):
    assert sluice.job(IDS["valid"][name], topic=IDS["topic"]).id == IDS["valid"][name]


@pytest.mark.parametrize("name", IDS["invalid"])
def test_an_invalid_job_id_is_rejected(sluice, name):
    with pytest.raises(ValueError, match="job id"):
        sluice.job(IDS["invalid"][name], topic=IDS["topic"])


@pytest.mark.parametrize("is_async", [False, True])
def test_only_a_wait_for_a_running_handlers_own_job_warns_and_only_once(
    sluice, topic, workers, caplog, monkeypatch, is_async
):
    def wait(job):
        with pytest.raises(JobError, match="still active"):
            asyncio.run(job.result_async(0.2)) if is_async else job.result(0.2)

    def handle(message):
        sluice.job(message, group="workers").result(LIMIT)
        wait(sluice.job(message.job_id, group="billing"))
        counts = [caplog.text.count("job(message, group=")]
        for _ in range(2):
            wait(sluice.job(message))
            counts.append(caplog.text.count("job(message, group="))
        return counts

    monkeypatch.setattr("sluice._job._own_result_warning", threading.Lock())
    receipt = sluice.publish(topic, "a")
    finished = []
    workers.start(finished.append)
    sluice.job(receipt).result(LIMIT)
    sluice.job(finished[0]).result(LIMIT)
    workers.start(handle, group="billing", results=True, max_deliveries=1)
    assert sluice.job(receipt, group="billing").result(LIMIT) == [0, 1, 1]


def shared_job(client, topic):
    receipt = client.publish(topic, "a", delay=timedelta(hours=1))
    for group in ("mail", "billing"):
        client.request("POST", "/consumer/register", {"topic": topic, "group": group, "ack": "each"})
    return client.job(receipt, group="mail")


def test_a_shared_job_moves_only_for_all_groups(sluice, topic):
    job = shared_job(sluice, topic)
    for move in (partial(job.reschedule, delay=7200), job.promote):
        with pytest.raises(SluiceError, match="JOB_SHARED"):
            move()
        with pytest.raises(TypeError, match="True or False"):
            move(for_all_groups="true")
        assert move(for_all_groups=True).id == job.id


def test_a_cluster_without_for_all_groups_gets_a_move_again_only_if_that_is_true(proxy, proxied, topic):
    def respond_like_0_10_0(request):
        if "for_all_groups" not in request.body:
            return Response(200, {"status": "success", "job": status})
        response = failure("INVALID_REQUEST")
        response.body["message"] = 'unknown field "for_all_groups"; the valid fields are group'
        return response

    job = shared_job(proxied, topic)
    status = proxied.request("GET", f"/topics/{topic}/jobs?group=mail&state=delayed")["jobs"][0]
    proxy.rules["/promote"] = respond_like_0_10_0
    with pytest.raises(SluiceError, match="INVALID_REQUEST"):
        job.promote(for_all_groups=False)
    job.promote(for_all_groups=True)
    assert [request.body.get("for_all_groups") for request in proxy.sent("/promote")] == [False, True, None]
