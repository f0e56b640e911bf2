import asyncio
import decimal
import functools
import math
import queue
import sys
import threading
import time
from collections import deque
from concurrent.futures import Future
from contextlib import contextmanager
from datetime import datetime, timedelta, timezone

import pytest

from sluice import JobError, Sluice, SluiceError, UnrecoverableError

from proxy import drop_response, failure
from running import LIMIT, group_of, in_thread, topics, until

NOON = datetime(2026, 3, 1, 12, tzinfo=timezone.utc)


def error_of(job):
    with pytest.raises(JobError) as caught:
        job.result(LIMIT)
    return caught.value


def test_a_message_has_what_was_published(sluice, topic, workers):
    first = sluice.publish(topic, {"a": 1}, key="k", headers={"h": "v"}, dedup_key="d", timestamp=NOON)
    sluice.publish(topic, b"\xff", key=b"\xfe")
    received = queue.Queue()
    workers.start(received.put)
    text, binary = received.get(timeout=LIMIT), received.get(timeout=LIMIT)
    assert (text.json(), text.text, text.bytes) == ({"a": 1}, '{"a":1}', b'{"a":1}')
    assert (text.key, text.headers, text.dedup_key, text.timestamp) == ("k", {"h": "v"}, "d", NOON)
    assert (text.topic, text.partition, text.offset, text.job_id) == (topic, first.partition, 0, first.job_id)
    assert (text.delivery_count, text.is_late, text.is_tombstone) == (1, False, False)
    assert (binary.bytes, binary.key, binary.headers) == (b"\xff", b"\xfe", {})
    with pytest.raises(SluiceError, match="INVALID_MESSAGE"):
        binary.json()


@pytest.mark.parametrize("expected", [[True], [False, False, True]])
def test_a_handler_knows_its_last_attempt(sluice, topic, workers, expected):
    job = sluice.job(sluice.publish(topic, "a"))
    seen = []
    workers.start(lambda one: (seen.append(one.is_last_attempt), one.nack()), max_deliveries=len(expected))
    error_of(job)
    assert seen == expected


def test_a_handler_knows_that_its_retry_would_miss_the_deadline(sluice, topic, workers):
    late = sluice.publish(topic, "late", expires_in=1800)
    sluice.publish(topic, "in time", expires_in=7200)
    seen = {}

    def handle(message):
        seen[message.text] = message.is_last_attempt
        message.nack()

    workers.start(handle, retry_delay=3600, retry_backoff="fixed", retry_jitter=False)
    until(lambda: len(seen) == 2)
    assert seen == {"late": True, "in time": False}
    until(lambda: sluice.job(late).status().state == "retrying")


def test_an_expired_job_keeps_its_last_error(sluice, topic, workers):
    jobs = []

    def handle(message):
        if message.text == "first":
            jobs.append(sluice.job(sluice.publish(topic, "late", expires_in=2)))
        else:
            raise ValueError("relay denied")

    sluice.publish(topic, "first")
    workers.start(handle, retry_delay=2, retry_backoff="fixed", retry_jitter=False)
    [job] = until(lambda: jobs)
    with pytest.raises(JobError, match="expired, after the error: ValueError: relay denied"):
        job.result(timeout=LIMIT)
    assert (job.status().error, job.status().last_error) == ("expired", "ValueError: relay denied")


def test_a_slow_final_nack_holds_back_no_ack(sluice, topic, proxy, proxied_workers):
    nacking, proceed = threading.Event(), threading.Event()
    proxy.rules["/nack"] = lambda request: (nacking.set(), proceed.wait(2 * LIMIT), request.forward())[-1]
    sluice.publish(topic, "bad")
    proxied_workers.start(
        lambda one: one.nack() if one.text == "bad" else None, max_deliveries=1, concurrency=2
    )
    try:
        assert nacking.wait(LIMIT)
        good = sluice.job(sluice.publish(topic, "good"))
        until(lambda: good.status().state == "completed")
    finally:
        proceed.set()


@pytest.mark.parametrize("options", [{"timeout": 300}, {"timeout": 0.01, "startup_timeout": math.inf}])
def test_a_worker_waits_for_its_cluster(closed_url, monkeypatch, options):
    monkeypatch.setattr("sluice._client._STARTUP_SECONDS", 0)
    warned = threading.Event()
    monkeypatch.setattr("sluice._errors.log.warning", lambda *_: warned.set())
    with Sluice(closed_url, **options) as client:
        client.work("late", print, stop=warned)
    assert warned.is_set()


def test_a_worker_holds_no_more_messages_than_it_has_handlers(sluice, topic, proxy, proxied_workers):
    receipts = sluice.publish_all(topic, range(10))
    started, proceed = queue.Queue(), threading.Event()
    proxied_workers.start(lambda message: (started.put(message), proceed.wait(LIMIT)), concurrency=3)
    until(lambda: started.qsize() == 3)
    assert group_of(sluice, topic)["leased"] == 3
    proceed.set()
    for receipt in receipts:
        sluice.job(receipt).result(LIMIT)
    assert max(request.body["max_messages"] for request in proxy.sent("/consume")) == 3


@pytest.mark.parametrize(
    ("error", "attempts", "text"),
    [
        (ValueError("bad \ud800"), 2, r"ValueError: bad \ud800"),
        (SystemExit(), 2, "SystemExit"),
        (UnrecoverableError("no such user"), 1, "UnrecoverableError: no such user"),
    ],
    ids=["error", "exit", "unrecoverable"],
)
@pytest.mark.parametrize("is_async", [False, True])
def test_raising_fails_the_attempt(sluice, topic, workers, caplog, is_async, error, attempts, text):
    counts = []

    def handle(message):
        counts.append(message.delivery_count)
        raise error

    async def handle_async(message):
        handle(message)

    job = sluice.job(sluice.publish(topic, "a"))
    workers.start(handle_async if is_async else handle, max_deliveries=2)
    failed = error_of(job)
    assert (failed.code, failed.status.error, counts) == ("JOB_FAILED", text, [1, 2][:attempts])
    assert "in handle" in until(lambda: job.status().stack)
    assert [record.exc_info[1] for record in caplog.records if record.exc_info] == [error] * attempts


async def returns_coroutine(_):
    return asyncio.sleep(0)


@pytest.mark.parametrize(
    "handler",
    [
        lambda _: asyncio.sleep(0),
        returns_coroutine,
        lambda _: (step for step in "ab"),
        lambda _: map(print, "ab"),
        lambda _: Future(),
        contextmanager(lambda _: (yield)),
        lambda _: ValueError("returned"),
    ],
)
def test_returning_unfinished_work_is_no_success(sluice, topic, workers, handler):
    job = sluice.job(sluice.publish(topic, "a"))
    workers.start(handler, max_deliveries=1)
    assert "returned" in error_of(job).status.error


@pytest.mark.parametrize(
    "collect", [lambda errors: errors, dict.values, lambda errors: deque(errors.values())]
)
def test_an_exception_in_another_collection_fails_the_batch(sluice, topic, workers, collect):
    job = sluice.job(sluice.publish(topic, "a"))
    workers.start(
        lambda batch: collect({m.job_id: ValueError() for m in batch}), batch_size=2, max_deliveries=1
    )
    assert "must return a list" in error_of(job).status.error


def test_stopping_is_false_until_a_repeated_progress_value_finds_the_cancellation(sluice, topic, workers):
    def handle(message):
        while not message.stopping:
            message.progress(1)
            time.sleep(0.05)

    job = sluice.job(sluice.publish(topic, "a"))
    # No extension is due within the test's limit.
    workers.start(handle, lease=timedelta(hours=1))
    with pytest.raises(JobError, match="JOB_CANCELLED"):
        job.result(LIMIT, on_progress=lambda _: job.cancel())


def test_a_group_cancels_a_delayed_job_for_itself_alone(sluice, topic):
    receipt = sluice.publish(topic, "a", delay=timedelta(hours=1))
    for group in ("mail", "billing"):
        sluice.request("POST", "/consumer/register", {"topic": topic, "group": group, "ack": "each"})
    mail, billing = (sluice.job(receipt, group=group) for group in ("mail", "billing"))
    with pytest.raises(TypeError, match="True or False"):
        mail.cancel(for_all_groups="false")
    assert mail.cancel().state == "cancelled"
    assert (mail.status().state, billing.status().state) == ("cancelled", "delayed")
    mail.cancel(for_all_groups=True)
    assert billing.status().state == "cancelled"


def test_a_handler_sees_the_receipt_id_and_that_the_previous_lease_expired(sluice, topic, workers):
    job = sluice.job(sluice.publish(topic, "a", delay=0.01, schedule_id="s"))
    group = {"topic": topic, "group": "workers", "ack": "each", "lease_ms": 1000}
    consumer_id = sluice.request("POST", "/consumer/register", group)["consumer_id"]
    consume = {"topic": topic, "consumer_id": consumer_id, "max_messages": 1, "wait_ms": 1000}
    until(lambda: sluice.request("POST", "/consumer/consume", consume)["messages"])
    receipt_id = job.id
    workers.start(lambda message: [message.receipt_id, message.previous_lease_expired], results=True)
    assert job.result(LIMIT) == [receipt_id, True]


def test_async_handlers_share_one_loop_and_are_awaited(sluice, topic, workers):
    loops = []

    class Handler:
        async def __call__(self, factor, message):
            loops.append(asyncio.get_running_loop())
            while len(loops) < 3:
                await asyncio.sleep(0.01)
            return message.json() * factor

    receipts = sluice.publish_all(topic, [1, 2, 3])
    workers.start(functools.partial(Handler(), 10), concurrency=3, results=True)
    assert [sluice.job(receipt).result(LIMIT) for receipt in receipts] == [10, 20, 30]
    assert len(set(loops)) == 1


def test_work_async_uses_the_running_loop_and_finishes_its_handlers_when_cancelled(sluice, topic):
    job = sluice.job(sluice.publish(topic, "a"))

    async def main():
        started, proceed = asyncio.Event(), asyncio.Event()

        async def handle(_):
            started.set()
            await proceed.wait()
            return "done"

        with pytest.raises(RuntimeError, match="work_async"):
            sluice.work(topic, handle)
        with pytest.raises(TypeError, match="async def"):
            await sluice.work_async(topic, print)
        worker = asyncio.create_task(sluice.work_async(topic, handle, results=True))
        await started.wait()
        worker.cancel()
        assert (await asyncio.wait([worker], timeout=0.2))[1] == {worker}
        proceed.set()
        with pytest.raises(asyncio.CancelledError):
            await worker

    asyncio.run(asyncio.wait_for(main(), LIMIT))
    assert job.status().result == "done"


def test_the_first_settlement_decides(sluice, topic, workers):
    counts = []

    def handle(message):
        counts.append(message.delivery_count)
        if len(counts) == 1:
            message.release(delay=0.01)
        elif len(counts) == 2:
            message.nack("busy", delay=timedelta(hours=1))
        else:
            message.ack(result="early")
            raise ValueError

    job = sluice.job(sluice.publish(topic, "a", dedup_key="k"))
    workers.start(handle)
    until(lambda: len(counts) == 2 and job.status().state == "retrying")
    assert job.status().error == "busy"
    assert sluice.job("key:k", topic=topic).retry() is True
    assert (job.result(LIMIT), counts, job.retry()) == ("early", [1, 1, 2], False)


def test_a_batch_fails_only_the_messages_that_it_reports(sluice, topic):
    receipts = sluice.publish_all(topic, [1, 0, 4, 5, 10])
    stop, sizes = threading.Event(), []

    async def invert(message):
        return 1 / message.json()

    async def handle(messages):
        sizes.append(len(messages))
        return await asyncio.gather(*map(invert, messages), return_exceptions=True)

    options = {"batch_size": 3, "results": True, "max_deliveries": 1, "stop": stop}
    worker = in_thread(asyncio.run, sluice.work_batch_async(topic, handle, **options))
    assert "ZeroDivisionError" in error_of(sluice.job(receipts.pop(1))).status.error
    assert [sluice.job(receipt).result(LIMIT) for receipt in receipts] == [1, 0.25, 0.2, 0.1]
    assert sizes == [3, 2]
    stop.set()
    worker.result(LIMIT)


@pytest.mark.parametrize(
    ("handler", "code"),
    [
        (lambda _: [ValueError()], "JOB_FAILED"),
        (lambda messages: messages.reverse() or [None, ValueError()], "JOB_FAILED"),
        (lambda messages: [asyncio.sleep(0) for _ in messages], "JOB_FAILED"),
        (lambda messages: messages.reverse() or [1, 2], "INVALID_RESULT"),
        (lambda messages: [messages.pop().text for _ in "ab"], "INVALID_RESULT"),
        (lambda _: [1], "INVALID_RESULT"),
    ],
)
def test_results_that_do_not_match_a_batch_are_not_guessed(sluice, topic, workers, handler, code):
    receipts = sluice.publish_all(topic, ["a", "b"])
    workers.start(handler, batch_size=2, results=True, max_deliveries=1)
    assert [error_of(sluice.job(receipt)).code for receipt in receipts] == [code, code]


def test_an_invalid_result_affects_only_its_job(sluice, topic, workers):
    deep = functools.reduce(lambda inner, _: [inner], range(100), [])
    large = ["x" * 60_000] * 20
    results = [object(), float("inf"), "x" * 70_000, deep, 2**70, *large]
    jobs = [sluice.job(receipt) for receipt in sluice.publish_all(topic, range(len(results)))]
    workers.start(lambda batch: [results[one.json()] for one in batch], batch_size=100, results=True)
    errors = [error_of(job) for job in jobs[:4]]
    assert {(error.code, error.status.state) for error in errors} == {("INVALID_RESULT", "completed")}
    assert [job.result(LIMIT) for job in jobs[4:]] == results[4:]


def test_the_last_progress_is_stored(sluice, topic, workers):
    def handle(message):
        with pytest.raises(ValueError, match="limit is 1024"):
            message.progress("x" * 2000)
        for page in range(1000):
            message.progress({"page": page})

    job = sluice.job(sluice.publish(topic, "a"))
    workers.start(handle)
    assert (job.result(LIMIT), job.status().progress) == (None, {"page": 999})


def stops_quietly(message):
    while not message.stopping.wait(0.05):
        message.progress("running")
    return "incomplete"


async def swallows_cancellation(message):
    try:
        while True:
            message.progress("running")
            await asyncio.sleep(0.05)
    except asyncio.CancelledError:
        return "incomplete"


@pytest.mark.parametrize("handler", [stops_quietly, swallows_cancellation])
def test_a_handler_that_returns_after_a_cancellation_does_not_complete_the_job(
    sluice, topic, workers, handler
):
    job = sluice.job(sluice.publish(topic, "a"))
    workers.start(handler, results=True)
    with pytest.raises(JobError, match="JOB_CANCELLED"):
        job.result(LIMIT, on_progress=lambda _: job.cancel())


@pytest.mark.parametrize("handler", [stops_quietly, swallows_cancellation])
def test_a_handler_timeout_fails_the_attempt_and_stops_the_handler(sluice, topic, workers, handler):
    receipts = sluice.publish_all(topic, ["a", "b"])
    workers.start(handler, handler_timeout=0.1, max_deliveries=1)
    for receipt in receipts:
        assert "still running after 0.1 s" in error_of(sluice.job(receipt)).status.error


def test_waiting_for_a_result_ends_at_its_timeout(sluice, topic, workers):
    with pytest.raises(SluiceError, match="GROUP_NOT_FOUND"):
        sluice.job(sluice.publish(topic, "a")).status()
    workers.start(print)
    sluice.job(sluice.publish(topic, "b")).result(LIMIT)
    delayed = sluice.job(sluice.publish(topic, "c", delay=3600, dedup_key="c"))
    with pytest.raises(JobError, match="JOB_TIMEOUT") as caught:
        delayed.result(0.1)
    assert caught.value.status.state == "delayed"
    assert delayed.cancel().state == "cancelled"
    assert error_of(sluice.job(f"{topic}.1:99:1")).code == "JOB_UNKNOWN"
    for job_id, options in [("7", {}), ("key:c", {}), (f"{topic}.1:0:1", {"topic": "other"})]:
        with pytest.raises(ValueError, match="job id"):
            sluice.job(job_id, **options)


def test_a_lost_fetch_response_costs_no_attempt(sluice, topic, proxy, proxied_workers):
    job = sluice.job(sluice.publish(topic, "a"))
    proxy.once("/consume", drop_response)
    proxy.once("/ack", drop_response)
    proxied_workers.start(lambda message: message.delivery_count, results=True, lease=3600)
    assert job.result(LIMIT) == 1
    until(lambda: len(proxy.sent("/ack")) >= 2)


def test_a_lease_is_extended_until_its_ack_is_confirmed(sluice, topic, proxy, proxied_workers):
    proxy.rules["/ack"] = lambda _: failure("NO_QUORUM", retriable=True)
    job = sluice.job(sluice.publish(topic, "a"))
    proxied_workers.start(lambda _: "done", results=True, lease=3, max_deliveries=100)
    until(lambda: proxy.sent("/ack"))
    count = len(proxy.sent("/extend"))
    until(lambda: len(proxy.sent("/extend")) > count)
    del proxy.rules["/ack"]
    assert job.result(LIMIT) == "done"


def test_a_handler_whose_lease_cannot_be_extended_stops_and_sends_no_ack(
    sluice, topic, proxy, proxied_workers
):
    proxy.rules["/extend"] = lambda _: failure("NO_QUORUM", retriable=True)
    sluice.publish(topic, "a")
    stopped = queue.Queue()
    stop = proxied_workers.start(lambda message: stopped.put(message.stopping.wait(LIMIT)), lease=1)
    assert stopped.get(timeout=LIMIT) is True
    stop()
    assert proxy.sent("/ack") == []


def test_a_message_that_arrives_after_its_lease_is_released(sluice, topic, proxy, proxied_workers):
    def outlast_lease(request):
        response = request.forward()
        time.sleep(response.body["lease_ms"] / 1000)
        return response

    proxy.once("/consume", outlast_lease)
    job = sluice.job(sluice.publish(topic, "a"))
    proxied_workers.start(lambda _: None, lease=1, max_deliveries=100)
    job.result(LIMIT)
    late = until(lambda: proxy.sent("/release"))[0].body["ack_ids"]
    assert late not in [request.body["ack_ids"] for request in proxy.sent("/ack")]


def test_extend_reports_a_lease_that_a_seek_has_ended(sluice, topic, workers):
    sluice.publish(topic, "a")
    outcomes = queue.Queue()

    def handle(message):
        message.extend(3600)
        seek = {"consumer_id": group_of(sluice, topic)["consumer_id"], "topic_name": topic, "to": "latest"}
        sluice.request("POST", "/consumer/seek", seek)
        try:
            message.extend(3600)
        except SluiceError as error:
            outcomes.put((error.code, message.stopping.is_set()))

    workers.start(handle)
    assert outcomes.get(timeout=LIMIT) == ("LEASE_EXPIRED", True)


def test_messages_that_arrive_during_a_stop_lose_no_attempt(sluice, topic, proxy, proxied_workers, workers):
    leased, proceed = threading.Event(), threading.Event()

    def withhold(request):
        request.forward()
        leased.set()
        proceed.wait(LIMIT)

    proxy.once("/consume", withhold)
    receipts = sluice.publish_all(topic, ["a", "b", "c"])
    stop = proxied_workers.start(sys.exit, concurrency=3, lease=3600)
    assert leased.wait(LIMIT)
    stop()
    proceed.set()
    workers.start(lambda message: message.delivery_count, results=True)
    assert [sluice.job(receipt).result(LIMIT) for receipt in receipts] == [1, 1, 1]


def test_close_lets_handlers_finish_and_publish(sluice, topic):
    job = sluice.job(sluice.publish(topic, "a"))

    def handle(_):
        sluice.close()
        return sluice.publish(topic, "b").offset

    in_thread(sluice.work, topic, handle, results=True).result(LIMIT)
    assert job.status().result == 1


def test_after_the_shutdown_timeout_a_handler_can_release_and_the_rest_is_nacked(sluice, topic, workers):
    jobs = [sluice.job(receipt) for receipt in sluice.publish_all(topic, ["release", "return", "hang"])]
    started, never = queue.Queue(), threading.Event()

    def handle(message):
        event = never if message.text == "hang" else message.stopping
        started.put(message)
        event.wait(LIMIT)
        if message.text == "release":
            message.release()

    stop = workers.start(handle, concurrency=3, shutdown_timeout=0, lease=3600)
    until(lambda: started.qsize() == 3)
    stop()
    never.set()
    workers.start(lambda message: message.delivery_count, results=True)
    assert [job.result(LIMIT) for job in jobs] == [1, 2, 2]


def test_a_handler_does_not_start_after_its_message_was_nacked(sluice, topic):
    sluice.publish_all(topic, ["a", "b"])
    started, proceed, stop = [], threading.Event(), threading.Event()

    async def block_loop(message):
        started.append(message.text)
        proceed.wait(LIMIT)

    work = sluice.work_async(topic, block_loop, concurrency=2, shutdown_timeout=0, stop=stop)
    worker = in_thread(asyncio.run, work)
    until(lambda: started)
    stop.set()
    until(lambda: group_of(sluice, topic)["leased"] == 0)
    proceed.set()
    worker.result(LIMIT)
    assert started == ["a"]


def test_a_worker_fails_when_its_topic_is_deleted(sluice, topic):
    job = sluice.job(sluice.publish(topic, "a"))
    worker = in_thread(sluice.work, topic, print)
    job.result(LIMIT)
    sluice.request("DELETE", f"/topics/{topic}")
    with pytest.raises(SluiceError, match="NOT_FOUND"):
        worker.result(LIMIT)


def test_a_last_attempt_runs_alone_and_waits_for_a_slow_handler(sluice, topic, proxy, proxied_workers):
    sluice.publish_all(topic, ["slow", "suspect"])
    registration = {"topic_name": topic, "group": "workers", "ack": "each", "max_deliveries": 2}
    identity = {"topic_name": topic}
    identity["consumer_id"] = sluice.request("POST", "/consumer/register", registration)["consumer_id"]
    slow, suspect = sluice.request("POST", "/consumer/consume", {**identity, "max_messages": 2})["messages"]
    sluice.request("POST", "/consumer/release", {**identity, "ack_ids": [slow["ack_id"]]})
    events, proceed = [], threading.Event()

    def handle(message):
        events.append(message.text)
        if message.text == "slow":
            proceed.wait(LIMIT)
            events.append("slow has ended")
        elif message.text == "suspect":
            sluice.publish(topic, "last")
            # Gives a worker that wrongly fetches the time to start it.
            time.sleep(0.3)
            events.append("suspect has ended")

    proxied_workers.start(handle, concurrency=4)
    until(lambda: events)
    sluice.request("POST", "/consumer/extend", {**identity, "ack_ids": [suspect["ack_id"]], "lease_ms": 1000})
    until(lambda: any(request.body["defer_last_attempts"] for request in proxy.sent("/consume")))
    sluice.job(sluice.publish(topic, "later")).result(LIMIT)
    proceed.set()
    until(lambda: "last" in events)
    assert events == ["slow", "later", "slow has ended", "suspect", "suspect has ended", "last"]


def test_a_group_can_take_over_another(sluice, topic, workers):
    stop = workers.start(print, group="old")
    sluice.job(sluice.publish(topic, "a"), group="old").result(LIMIT)
    stop()
    sluice.publish(topic, "b")
    received = queue.Queue()
    workers.start(received.put, group="new", start={"group": "old"})
    assert received.get(timeout=LIMIT).text == "b"


def test_a_replacement_inherits_a_filter_unless_it_is_none(sluice, topic, workers):
    sluice.publish(topic, "a", key="a")
    old = {"topic_name": topic, "group": "old", "ack": "each", "filter": {"key": "a"}}
    sluice.request("POST", "/consumer/register", old)
    stop = workers.start(print, group="same", start={"group": "old"})
    sluice.job(sluice.publish(topic, "a", key="a"), group="same").result(LIMIT)
    stop()
    assert group_of(sluice, topic, "same")["settings"]["filter"] == {"key": "a"}
    sluice.publish(topic, "b", key="b")
    received = queue.Queue()
    workers.start(received.put, group="all", start={"group": "same"}, filter=None)
    assert received.get(timeout=LIMIT).text == "b"


def generator(_):
    yield


@pytest.mark.parametrize(
    ("handler", "options", "error", "text"),
    [
        (None, {}, TypeError, "must be a function"),
        (generator, {}, TypeError, "generator"),
        (print, {"concurency": 2}, TypeError, "Did you mean 'concurrency'"),
        (print, {"batch_size": 2}, TypeError, "no option"),
        (print, {"concurrency": 0}, ValueError, "from 1 to"),
        (print, {"concurrency": 1001}, ValueError, "async def"),
        (print, {"order": "partition"}, ValueError, "does not support"),
        (print, {"lease": 0.5}, ValueError, "from 1 to"),
        (print, {"backoff": 1, "retry_delay": 1}, ValueError, "either"),
        (print, {"start": NOON.replace(tzinfo=None)}, ValueError, "time zone"),
        (print, {"results": "yes"}, TypeError, "bool"),
        (print, {"stop": asyncio.Event()}, TypeError, "Event"),
        (print, {"filter": {"key": None}}, ValueError, "None"),
        (print, {"key_concurrency": 2}, SluiceError, "INVALID_REQUEST"),
    ],
)
def test_an_invalid_worker_creates_nothing(sluice, topic, handler, options, error, text):
    with pytest.raises(error, match=text):
        in_thread(sluice.work, topic, handler, **options).result(LIMIT)
    assert topic not in topics(sluice)


def test_a_group_in_partition_order_is_rejected_and_unchanged(sluice, topic):
    sluice.publish(topic, "a")
    registration = {"topic_name": topic, "group": topic, "ack": "each", "order": "partition"}
    sluice.request("POST", "/consumer/register", registration)
    for options in ({}, {"lease": 5}):
        with pytest.raises(SluiceError, match="order 'partition'"):
            in_thread(sluice.work, topic, print, group=topic, **options).result(LIMIT)
    with pytest.raises(SluiceError, match="order 'partition'"):
        in_thread(sluice.work, topic, print, group="new", start={"group": topic}).result(LIMIT)
    assert not group_of(sluice, topic, topic)["paused"]
    assert group_of(sluice, topic, topic)["settings"]["lease_ms"] == 30_000


def test_a_job_can_expire_while_it_waits_for_the_event_loop(sluice, topic, workers):
    sluice.publish(topic, "blocking")
    jobs, started = [], []

    def block(message):
        started.append(message.text)
        if jobs:
            return
        jobs.append(sluice.job(sluice.publish(topic, "late", expires_in=2)))
        deadline = jobs[0].status().expires_at + timedelta(seconds=0.1)
        until(lambda: datetime.now(timezone.utc) > deadline)

    async def handle(message):
        block(message)

    workers.start(handle, concurrency=2)
    [job] = until(lambda: jobs)
    assert error_of(job).code == "JOB_FAILED"
    assert (job.status().error, job.status().attempts, started) == ("expired", 0, ["blocking"])


def test_a_job_that_is_cancelled_behind_a_blocked_event_loop_does_not_start(sluice, topic, workers):
    started, proceed = [], threading.Event()

    async def handle(message):
        started.append(message.text)
        if message.text == "blocking":
            proceed.wait(LIMIT)
            time.sleep(0.3)

    _, cancelled, kept = map(sluice.job, sluice.publish_all(topic, ["blocking", "cancelled", "kept"]))
    workers.start(handle, concurrency=3, lease=3600)
    until(lambda: started)
    cancelled.cancel()
    proceed.set()
    until(lambda: (cancelled.status().state, kept.status().state) == ("cancelled", "completed"))
    assert started == ["blocking", "kept"]


def test_a_job_has_the_decimal_settings_of_its_worker(sluice, topic):
    async def handle_async(message):
        handle(message)

    def handle(_):
        seen.append(decimal.getcontext().prec)
        decimal.getcontext().prec = 3
        if len(seen) % 2 == 0:
            stop.set()

    seen = []
    for handler in (handle, handle_async):
        stop = threading.Event()
        sluice.publish_all(topic, ["a", "b"])
        with decimal.localcontext(decimal.Context(prec=7)):
            sluice.work(topic, handler, stop=stop)
    assert seen == [7] * 4
