import asyncio
import threading
from unittest.mock import Mock

import pytest

from sluice import HandlerTimeout, JobError, Sluice, UnrecoverableError
from sluice._delivery import Delivery
from sluice._pending_nacks import PendingNack

from proxy import Response, failure
from running import LIMIT, Workers, in_thread, on_loop, until


def recording(url, events):
    return Sluice(
        url,
        on_completed=lambda message, result: events.append((message.text, result)),
        on_failed=lambda message, error: events.append((message.text, type(error), message.is_last_attempt)),
    )


def test_the_hooks_see_every_attempt(url, sluice, topic):
    def handle(message):
        match message.text:
            case "raises":
                raise KeyError
            case "gives up":
                raise UnrecoverableError
            case "nacks":
                message.nack()
                raise OSError
            case "acks":
                message.ack(result=8)
            case "postpones":
                message.release(delay=3600)
            case "cancelled":
                sluice.job(message.job_id).cancel()
                message.extend(60)
        return {7}

    sluice.publish_all(topic, ["postpones", "cancelled", "returns", "acks", "raises", "gives up", "nacks"])
    events = []
    with Workers(recording(url, events), topic) as workers:
        workers.start(handle, max_deliveries=2)
        until(lambda: len(events) >= 7)
    assert sorted(events, key=str) == [
        ("acks", 8),
        ("gives up", UnrecoverableError, True),
        ("nacks", OSError, False),
        ("nacks", OSError, True),
        ("raises", KeyError, False),
        ("raises", KeyError, True),
        ("returns", {7}),
    ]


def test_a_timeout_is_a_failed_attempt(url, sluice, topic):
    sluice.publish(topic, "a")
    events = []
    with Workers(recording(url, events), topic) as workers:
        workers.start(lambda message: message.stopping.wait(), max_deliveries=1, handler_timeout=0.01)
        assert until(lambda: events) == [("a", HandlerTimeout, True)]


def test_close_waits_for_a_hook_which_can_publish_and_discard(url, sluice, topic):
    started, events = threading.Event(), []

    def on_failed(message, _):
        started.set()
        until(lambda: client._is_closed)
        receipt = client.publish(topic, "fallback", dedup_key="a", dedup_until="finished")
        events.append((receipt.duplicate, client.job(message.job_id).discard()))

    client = Sluice(url, on_failed=on_failed)
    sluice.publish(topic, "a", dedup_key="a", dedup_until="finished")
    worker = in_thread(client.work, topic, lambda message: message.nack(), max_deliveries=1)
    assert started.wait(LIMIT)
    client.close()
    assert events == [(False, True)]
    worker.result(LIMIT)


def test_a_hook_can_close_its_client(url, sluice, topic):
    events = []
    client = Sluice(url, on_completed=lambda *_: events.append(client.close()))
    sluice.publish(topic, "a")
    in_thread(client.work, topic, lambda _: None).result(LIMIT)
    assert events == [None]


def test_a_job_whose_retry_would_miss_its_deadline_is_last_only_once_it_has_failed(url, sluice, topic):
    def on_failed(message, _):
        events.append((message.text, message.is_last_attempt, sluice.job(message).status().state))

    def handle(message):
        handled.append(message.text)
        message.nack()

    def expire(seconds):
        """Returns whether the job has started, which on a busy machine can take longer than its deadline."""
        job = sluice.job(sluice.publish(topic, "expires", expires_in=seconds))
        until(lambda: job.status().state == "failed")
        return "expires" in handled

    events, handled = [], []
    cancelled = sluice.job(sluice.publish(topic, "is cancelled", expires_in=600))
    outlasting = sluice.job(sluice.publish(topic, "outlasts", expires_in=600))
    with Workers(Sluice(url, on_failed=on_failed), topic) as workers:
        workers.start(handle, retry_delay=3600)
        until(lambda: len(handled) == 2)
        assert any(expire(seconds) for seconds in (1, 2, 4, 8, 16, 32))
        assert until(lambda: events) == [("expires", True, "failed")]
        until(lambda: cancelled.status().state == outlasting.status().state == "retrying")
        cancelled.cancel()
        until(lambda: len(events) == 2)
    assert events[1:] == [("is cancelled", False, "cancelled"), ("outlasts", False, "retrying")]


def test_a_message_refers_to_the_job_of_its_own_group(url, sluice, topic, workers):
    def on_failed(message, _):
        other = client.job(message, group="workers")
        events.append((message.group, client.job(message).discard(), other.status().state))

    job, events = sluice.job(sluice.publish(topic, "a")), []
    workers.start(lambda message: message.nack(), max_deliveries=1)
    client = Sluice(url, on_failed=on_failed)
    with pytest.raises(JobError):
        job.result(LIMIT)
    with Workers(client, topic) as billing:
        billing.start(lambda message: message.nack(), group="billing", max_deliveries=1)
        assert until(lambda: events) == [("billing", True, "failed")]


def test_the_error_of_a_hook_is_logged_and_changes_no_outcome(url, sluice, topic, caplog):
    jobs = [sluice.job(receipt) for receipt in sluice.publish_all(topic, ["a", "b"])]
    with Workers(Sluice(url, on_completed=lambda *_: 1 / 0), topic) as workers:
        workers.start(lambda message: message.text, results=True)
        until(lambda: caplog.text.count("on_completed failed") == 2)
    assert [job.result(LIMIT) for job in jobs] == ["a", "b"]


def test_slow_hooks_hold_back_the_handlers(url, sluice, topic):
    resumed, handled, hooked, backlogs = threading.Event(), [], [], []

    def handle(_):
        handled.append(1)
        backlogs.append(len(handled) - len(hooked))
        if len(handled) == 100:
            resumed.set()

    def on_completed(*_):
        resumed.wait(LIMIT)
        # Each hook takes several round trips, and a handler only one.
        for _ in range(3 if len(handled) < 110 else 0):
            sluice.request("GET", f"/topics/{topic}")
        hooked.append(1)

    sluice.publish_all(topic, range(110))
    with Workers(Sluice(url, on_completed=on_completed), topic) as workers:
        workers.start(handle)
        until(lambda: len(hooked) == 110)
    assert max(backlogs) in (100, 101)


def test_only_the_accepted_acks_of_a_request_have_a_hook(proxy, sluice, topic):
    def reject_first(request):
        request.forward()
        fields = {"code": "LEASE_EXPIRED", "message": "", "retriable": False, "outcome": "unknown"}
        return Response(409, {"status": "failure", **fields, "ack_ids": request.body["ack_ids"][:1]})

    proxy.once("/consumer/ack", reject_first)
    sluice.create_topic(topic, partitions=1)
    sluice.publish_all(topic, ["a", "b", "c"])
    events = []
    with Workers(recording(proxy.url, events), topic) as workers:
        workers.start(lambda _: None, batch_size=3)
        until(lambda: len(events) >= 2)
    assert sorted(events) == [("b", None), ("c", None)]


@pytest.mark.parametrize("has_rival", [False, True])
def test_a_late_ack_has_a_hook_only_if_it_has_completed_the_job(proxy, sluice, topic, workers, has_rival):
    job = sluice.job(sluice.publish(topic, "a"))
    events, returned = [], threading.Event()

    def handle(message):
        # The worker's next fetch could otherwise overtake its ack, and lease the job again.
        proxy.rules["/consume"] = lambda _: failure("OVERLOADED", retriable=True)
        if has_rival:
            workers.start(lambda _: None)
            job.result(LIMIT)
        else:
            until(lambda: job.status().state != "active")
        returned.set()
        return 7

    # These extensions never reach the cluster, so the worker does not learn that its lease has expired.
    proxy.rules["/consumer/extend"] = lambda _: Response(
        400, {"status": "failure", "code": "FORBIDDEN", "message": ""}
    )
    client = recording(proxy.url, events)
    worker = in_thread(client.work, topic, handle, lease=1)
    assert returned.wait(LIMIT)
    client.close()
    worker.result(LIMIT)
    assert (events, len(proxy.sent("/consumer/ack"))) == ([] if has_rival else [("a", 7)], 1)


def as_older_cluster(request):
    response = request.forward()
    del response.body["already_finished"]
    return response


@pytest.mark.parametrize("is_older", [False, True])
@pytest.mark.parametrize("fails", [False, True])
def test_an_attempt_that_another_overtook_after_a_seek_has_no_hook(
    proxy, sluice, topic, workers, fails, is_older
):
    def end(is_failure):
        if is_failure:
            raise UnrecoverableError("boom")

    def handle(message):
        proxy.rules["/consume"] = lambda _: failure("OVERLOADED", retriable=True)
        consumer_id = sluice.request("GET", f"/topics/{topic}/groups/workers")["consumer_id"]
        seek = {"consumer_id": consumer_id, "topic_name": topic, "to": "earliest"}
        sluice.request("POST", "/consumer/seek", seek)
        workers.start(lambda _: end(not fails))
        until(lambda: job.status().state in ("completed", "failed"))
        returned.set()
        end(fails)

    path = "/consumer/nack" if fails else "/consumer/ack"
    if is_older:
        proxy.rules[path] = as_older_cluster
    job = sluice.job(sluice.publish(topic, "a"))
    events, returned = [], threading.Event()
    client = recording(proxy.url, events)
    worker = in_thread(client.work, topic, handle, lease=3600)
    assert returned.wait(LIMIT)
    client.close()
    worker.result(LIMIT)
    assert (events, len(proxy.sent(path))) == ([], 1)
    assert job.status().state == ("completed" if fails else "failed")


def test_the_status_read_of_an_ack_delays_no_other_ack(proxy, sluice, topic):
    def hold(request):
        resumed.wait(2 * LIMIT)
        return request.forward()

    resumed, events = threading.Event(), []
    proxy.rules["/consumer/ack"] = as_older_cluster
    proxy.rules["?group=workers"] = hold
    sluice.publish(topic, "a")
    with Workers(recording(proxy.url, events), topic) as workers:
        workers.start(lambda _: None)
        until(lambda: proxy.sent("?group=workers"))
        sluice.job(sluice.publish(topic, "b")).result(LIMIT)
        assert events == []
        resumed.set()
        until(lambda: len(events) == 2)
    assert events == [("a", None), ("b", None)]


def test_a_hook_that_waits_for_a_thread_does_not_start_after_a_forced_stop(url, sluice, topic, caplog):
    def on_completed(message, _):
        started.append(message)
        resumed.wait(LIMIT)

    resumed, handled, started = threading.Event(), [], []
    sluice.publish_all(topic, range(33))
    with Workers(Sluice(url, on_completed=on_completed), topic) as workers:
        workers.start(lambda messages: handled.extend(messages), batch_size=33)
        until(lambda: len(handled) == 33 and len(started) == 32)
    assert "The worker stopped before the hooks of 33 jobs had finished." in caplog.text
    resumed.set()
    until(lambda: not any(topic in thread.name for thread in threading.enumerate()))
    assert len(started) == 32


@on_loop
async def test_an_async_hook_runs_on_the_loop_of_its_handlers(url, topic):
    loops = asyncio.Queue()

    async def handle(_):
        return asyncio.get_running_loop()

    async def on_completed(_, loop):
        await client.publish_async(f"{topic}-next", "b")
        loops.put_nowait((loop, asyncio.get_running_loop()))

    with Sluice(url, on_completed=on_completed) as client:
        await client.publish_async(topic, "a")
        worker = asyncio.create_task(client.work_async(topic, handle))
        assert set(await asyncio.wait_for(loops.get(), LIMIT)) == {asyncio.get_running_loop()}
        worker.cancel()
        await asyncio.wait([worker])


@pytest.mark.parametrize("name", ["on_completed", "on_failed"])
@pytest.mark.parametrize("hook", ["log", lambda *_: (yield)])
def test_a_hook_that_would_not_run_is_rejected(url, name, hook):
    with pytest.raises(TypeError, match=name):
        Sluice(url, **{name: hook})


def test_an_error_after_a_nack_is_stored_but_does_not_decide_about_the_retry(sluice, topic, workers):
    def handle(message):
        message.nack(delay=3600)
        nacked.set()
        raise UnrecoverableError("late")

    nacked = threading.Event()
    job = sluice.job(sluice.publish(topic, "a"))
    workers.start(handle)
    assert nacked.wait(LIMIT)
    until(lambda: job.status().state == "retrying")
    assert job.status().error == "UnrecoverableError: late"


def test_a_nack_is_sent_although_its_handler_continues(sluice, topic, workers):
    retried = threading.Event()

    def handle(message):
        if message.delivery_count == 1:
            message.nack()
            retried.wait(2 * LIMIT)
        retried.set()

    job = sluice.job(sluice.publish(topic, "a"))
    workers.start(handle, concurrency=2)
    assert job.result(LIMIT) is None


@pytest.mark.parametrize(
    ("fields", "delay_ms", "wait", "sent_delay_ms"),
    [
        ({}, None, 0.5, None),
        ({}, 0, 0.5, 0),
        ({}, 2000, 2, 500),
        ({}, 60_000, 5, 55_500),
        ({"delivery_count": 5}, None, 5, None),
        ({"expires_in_ms": 4000, "retry_delay_ms": 0}, None, 0.4, None),
        ({"expires_in_ms": 4000, "retry_delay_ms": 3900}, None, 0.01, None),
    ],
)
def test_a_nack_delays_its_retry_by_at_most_a_moment(monkeypatch, fields, delay_ms, wait, sent_delay_ms):
    monkeypatch.setattr("sluice._pending_nacks.monotonic", clock := Mock(return_value=0))
    monkeypatch.setattr("sluice._delivery.monotonic", clock)
    delivery = Delivery({"ack_id": "a", "job_id": "a", "delivery_count": 1, **fields}, 30, 0, 5)
    pending = PendingNack.of(delivery, delay_ms, is_exhausted=delivery.count == 5)
    clock.return_value = pending.due_at
    assert (pending.due_at, pending.finish(None).delay_ms) == (pytest.approx(wait), sent_delay_ms)
