import base64
import itertools
import json
import os
import pickle
import socket
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone

import pytest

from sluice import OutgoingMessage, PartialPublishError, Sluice, SluiceError

from proxy import Response, drop_response, failure
from running import IS_FULL_SIZE, LIMIT, PROGRAMS, in_thread, stored, topics, until

NOON = datetime(2026, 3, 1, 12, tzinfo=timezone.utc)


def test_text_and_bytes_are_stored_unchanged_and_other_values_as_json(sluice, topic):
    receipts = sluice.publish_all(topic, ["né", b"\xff\x00", {"a": [1, "é"]}, None, 2**70, ""])
    messages = stored(sluice, topic)
    assert [one.get("message") for one in messages] == ["né", None, '{"a":[1,"é"]}', "null", str(2**70), ""]
    assert base64.b64decode(messages[1]["message_base64"]) == b"\xff\x00"
    assert [receipt.offset for receipt in receipts] == list(range(6))


@pytest.mark.parametrize(
    ("value", "options", "error", "text"),
    [
        (float("nan"), {}, ValueError, "JSON"),
        ({1, 2}, {}, TypeError, "JSON"),
        ("\ud800", {}, ValueError, "surrogate"),
        (OutgoingMessage("a"), {}, TypeError, "publish_all"),
        ("a", {"dedupkey": "a"}, TypeError, "Did you mean 'dedup_key'"),
        ("a", {"attempts": 1}, TypeError, "Use 'max_deliveries'"),
        ("a", {"max_retries": 0}, TypeError, "Use 'max_deliveries'"),
        ("a", {"retry_backoff": True}, ValueError, "retry_backoff must be one of"),
        ("a", {"backoff": 1, "retry_delay": 1}, ValueError, "either"),
        ("a", {"priority": "high"}, TypeError, "priority must be an int"),
        ("a", {"priority": 2**31}, ValueError, "priority must be from"),
        ("a", {"max_deliveries": 101}, ValueError, "from 1 to 100,"),
        ("a", {"key": 7}, TypeError, "key must be a str"),
        ("a", {"headers": {"a": 1}}, TypeError, "header 'a'"),
        ("a", {"delay": -1}, ValueError, "delay must be from"),
        ("a", {"delay": float("nan")}, ValueError, "delay must be from"),
        ("a", {"delay": True}, TypeError, "seconds or a timedelta"),
        ("a", {"deliver_at": NOON.replace(tzinfo=None)}, ValueError, "time zone"),
        ("a", {"deliver_at": NOON, "delay": 1}, ValueError, "either"),
        ("a", {"schedule_id": "a"}, ValueError, "needs delay"),
        ("a", {"dedup_until": "finished"}, ValueError, "needs dedup_key"),
        ("a", {"dedup_key": "a", "dedup_group": "g"}, ValueError, "needs dedup_until"),
        ("a", {"transaction": None}, TypeError, "transaction must be"),
    ],
)
def test_an_invalid_message_sends_no_request(proxy, proxied, topic, value, options, error, text):
    with pytest.raises(error, match=text):
        proxied.publish(topic, value, **options)
    assert proxy.requests == []


def test_an_invalid_topic_or_list_sends_no_request(proxy, proxied, topic):
    for name in ("", "..", "a/b", "a\n"):
        with pytest.raises(ValueError, match="topic must be"):
            proxied.publish(name, "a")
    for messages in ("ab", {"a": 1}, [*range(1500), object()]):
        with pytest.raises(TypeError):
            proxied.publish_all(topic, messages)
    assert proxied.publish_all(topic, []) == []
    assert proxy.requests == []


@pytest.mark.parametrize(
    ("url", "options"),
    [
        ([], {}),
        (None, {}),
        ("127.0.0.1:1", {}),
        ("http://127.0.0.1:1,http://127.0.0.1:2", {}),
        ("http://user:secret@127.0.0.1:1", {}),
        ("http://127.0.0.1:1", {"key": "secret\nmore"}),
        ("http://127.0.0.1:1", {"key": b"secret"}),
        ("http://127.0.0.1:1", {"timeout": 301}),
        ("http://127.0.0.1:1", {"ca_file": "ca.pem"}),
        ("http://127.0.0.1:1", {"outbox": "a/b"}),
    ],
)
def test_an_invalid_client_is_rejected_without_showing_its_key(url, options):
    with pytest.raises((TypeError, ValueError)) as caught:
        Sluice(url, **options)
    assert "secret" not in str(caught.value)


def test_a_long_list_is_split_and_keeps_its_order(proxy, proxied, sluice, topic):
    values = [*map(str, range(1100)), "a" * 400_000, "b" * 400_000]
    receipts = proxied.publish_all(topic, iter(values))
    batches = {request.headers["Idempotency-Key"]: request.body["messages"] for request in proxy.requests}
    assert [len(batch) for batch in batches.values()] == [1000, 101, 1]
    assert [one["message"] for one in stored(sluice, topic)] == values
    assert [receipt.offset for receipt in receipts] == list(range(len(values)))


def test_a_failure_after_the_first_request_reports_what_is_stored(sluice, topic):
    with pytest.raises(PartialPublishError) as caught:
        sluice.publish_all(topic, ["a", "b", "c" * 2_000_000])
    error = pickle.loads(pickle.dumps(caught.value))
    assert (error.code, error.outcome) == ("MESSAGE_TOO_LARGE", "unknown")
    assert [receipt.offset for receipt in error.receipts] == [0, 1]


def test_a_body_over_the_limit_is_rejected_without_retries(sluice, topic):
    with pytest.raises(SluiceError, match="PAYLOAD_TOO_LARGE"):
        sluice.publish(topic, "a" * 20_000_000)


def test_a_dedup_key_returns_the_receipt_of_the_original(sluice, topic):
    first, second = (sluice.publish(topic, value, dedup_key="k") for value in "ab")
    assert (first.duplicate, second.duplicate, second.job_id) == (False, True, first.job_id)


def test_a_delayed_message_can_be_cancelled_once(sluice, topic):
    due = datetime.now(timezone(timedelta(hours=5))).replace(microsecond=0) + timedelta(hours=1)
    assert sluice.publish(topic, "a", deliver_at=due, schedule_id="a/b c").deliver_at == due
    assert [sluice.cancel(topic, "a/b c") for _ in range(2)] == [True, False]


@pytest.mark.parametrize("options", [{}, {"dedup_key": "k"}])
def test_a_lost_response_causes_no_duplicate(proxy, proxied, sluice, topic, options):
    proxy.once("/messages", drop_response)
    receipt = proxied.publish(topic, "a", **options)
    assert len(proxy.requests) >= 2
    assert (receipt.offset, receipt.duplicate, len(stored(sluice, topic))) == (0, False, 1)


def test_a_truncated_response_is_retried(proxy, proxied, sluice, topic):
    proxy.once("/messages", lambda request: Response(200, request.forward().body, {"Content-Length": 9999}))
    assert proxied.publish(topic, "a").offset == 0
    assert len(proxy.requests) >= 2
    assert len(stored(sluice, topic)) == 1


def test_an_error_after_a_lost_response_has_an_unknown_outcome(proxy, proxied, topic):
    rules = iter([drop_response, lambda _: failure("FORBIDDEN")])
    proxy.rules["/messages"] = lambda request: next(rules)(request)
    with pytest.raises(SluiceError) as caught:
        proxied.publish(topic, "a")
    assert (caught.value.code, caught.value.outcome) == ("FORBIDDEN", "unknown")


@pytest.mark.parametrize(
    ("response", "code"),
    [
        (Response(200, "welcome"), "NOT_SLUICE"),
        (Response(200, {"status": "success"}), "NOT_SLUICE"),
        (Response(413, "too large"), "PAYLOAD_TOO_LARGE"),
        (failure("RATE_LIMITED", retriable=True, headers={"Retry-After": 600}), "RATE_LIMITED"),
    ],
)
def test_a_response_that_confirms_nothing_is_an_error(proxy, proxied, topic, response, code):
    proxy.rules["/messages"] = lambda _: response
    with pytest.raises(SluiceError, match=code):
        proxied.publish(topic, "a")
    assert len(proxy.requests) == 1


def test_a_request_fails_over_to_the_next_url(closed_url, proxy, url, topic):
    proxy.rules["/messages"] = lambda _: failure("SHUTTING_DOWN", retriable=True)
    with Sluice([closed_url, proxy.url, url]) as sluice:
        assert sluice.publish(topic, "a").offset == 0
    assert len(proxy.requests) >= 1


def test_an_unreachable_cluster_has_changed_nothing(closed_url, topic):
    with Sluice(closed_url, timeout=0.2) as sluice, pytest.raises(SluiceError) as caught:
        sluice.publish(topic, "a")
    assert (caught.value.code, caught.value.retriable, caught.value.outcome) == ("UNREACHABLE", True, "no")


def test_a_closed_idle_connection_is_replaced(proxy, proxied, topic):
    proxied.publish(topic, "a")
    proxy.close_connections()
    assert proxied.publish(topic, "b").offset == 1
    proxy.close_connections()
    proxied.request("DELETE", f"/topics/{topic}")


def test_a_request_that_is_unsafe_to_repeat_is_sent_once(proxy, proxied, sluice, topic):
    proxy.once("/topics", drop_response)
    with pytest.raises(SluiceError) as caught:
        proxied.request("POST", "/topics", {"topic_name": topic})
    assert (caught.value.outcome, len(proxy.requests)) == ("unknown", 1)
    until(lambda: topic in topics(sluice))


@pytest.fixture
def sockets(monkeypatch):
    """The sockets that this process opens."""
    opened, connect = [], socket.create_connection

    def record(*args):
        opened.append(connect(*args))
        return opened[-1]

    monkeypatch.setattr(socket, "create_connection", record)
    return opened


def test_a_request_that_outlasts_its_client_closes_its_connection(proxy, proxied, sockets):
    proxy.once("/topics", lambda request: (proxied.close(), request.forward())[-1])
    topics(proxied)
    assert sockets[0].fileno() == -1


def test_a_response_that_times_out_in_its_body_closes_its_connection(sockets):
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        Sluice(f"http://127.0.0.1:{server.getsockname()[1]}", timeout=1) as sluice,
    ):
        outcome = in_thread(sluice.request, "POST", "/topics")
        with server.accept()[0] as peer:
            peer.sendall(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{")
            assert outcome.exception(LIMIT).code == "UNREACHABLE"
    assert sockets[0].fileno() == -1


def test_a_closed_client_rejects_requests(sluice, topic):
    sluice.close()
    with pytest.raises(SluiceError, match="CLOSED"):
        sluice.publish(topic, "a")
    with pytest.raises(SluiceError, match="CLOSED"):
        sluice.work(topic, print)


def test_forked_gunicorn_workers_store_each_message_once_while_responses_are_lost(
    proxy, sluice, topic, programs
):
    numbers = itertools.count()

    def drop_every_fifth(request):
        return drop_response(request) if next(numbers) % 5 == 4 else request.forward()

    proxy.rules["/messages"] = drop_every_fifth
    with socket.create_server(("127.0.0.1", 0)) as listener:
        command = [sys.executable, "-m", "gunicorn", "--preload", "--workers=4", f"--timeout={LIMIT}"]
        programs.run(
            [*command, f"--bind=fd://{listener.fileno()}", f"--chdir={PROGRAMS}", "web_app:application"],
            pass_fds=[listener.fileno()],
            env={**os.environ, "SLUICE_URL": proxy.url, "TOPIC": topic},
        )
        port = listener.getsockname()[1]
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def visit(number):
        with opener.open(f"http://127.0.0.1:{port}/{number}", timeout=LIMIT) as response:
            return json.load(response)

    count = 2000 if IS_FULL_SIZE else 60
    with ThreadPoolExecutor(8) as pool:
        visits = list(pool.map(visit, range(count)))
    values = [one["message"] for one in stored(sluice, topic)]
    assert len({one["pid"] for one in visits}) == 4
    assert len(values) == count + 1 < len(proxy.requests)
    assert [values[one["offset"]] for one in visits] == [f"/{number}" for number in range(count)]
    before_fork = proxy.requests[0]
    assert proxy.requests[1].client_port != before_fork.client_port


def test_a_key_until_removed_is_free_once_its_job_is_cancelled(sluice, topic):
    def publish():
        return sluice.publish(
            topic, "a", dedup_key="k", dedup_until="removed", dedup_group="workers", delay=3600
        )

    sluice.request("POST", "/topics", {"topic": topic})
    sluice.request("POST", "/consumer/register", {"topic": topic, "group": "workers", "ack": "each"})
    first = publish()
    assert publish().duplicate
    sluice.job(first).cancel()
    assert not publish().duplicate
