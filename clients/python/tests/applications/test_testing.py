import queue
import signal
import subprocess
import sys
from datetime import datetime, timezone
from decimal import Decimal
from enum import Enum

import pytest

from sluice import Message, SluiceError
from sluice.testing import TestBroker, make_message

from running import LIMIT, example

State = Enum("State", {"PAID": "paid"}, type=str)

LATER_TESTS = """
import pytest

def test_the_next_test_starts_empty(sluice_broker, sluice_client):
    assert sluice_client.request("GET", "/topics")["topics"] == []
    sluice_client.publish("orders", {"cents": 20_000})
    with pytest.raises(Exception, match="NOT_DRAINED"):
        sluice_broker.work_until_drained(sluice_client, "orders", bill, timeout=0.3)

def test_the_options_of_a_decorator_apply(sluice_broker, sluice_client):
    single = sluice_client.handler("a", group="g", results=True, backoff=9)(lambda message: 7)
    batch = sluice_client.batch_handler("b", group="g", results=True)(lambda messages: [7])
    for topic, handler in (("a", single), ("b", batch)):
        job = sluice_client.job(sluice_client.publish(topic, "x"), group="g")
        sluice_broker.work_until_drained(sluice_client, topic, handler, retry_delay=0)
        assert job.result(timeout=60) == 7
"""


@pytest.mark.parametrize(
    ("value", "key"), [({"a": Decimal(1)}, b"k"), (b"text", b"\xff"), (State.PAID, State.PAID)]
)
def test_a_test_message_has_the_properties_of_a_delivered_one(sluice, topic, workers, value, key):
    options = {"key": key, "headers": {"a": "b"}, "dedup_key": "d", "timestamp": datetime.now(timezone.utc)}
    delivered = queue.Queue()
    sluice.publish(topic, value, **options)
    workers.start(delivered.put, max_deliveries=5)
    real, made = delivered.get(timeout=LIMIT), make_message(value, topic=topic, max_deliveries=5, **options)
    names = {name for name, member in vars(Message).items() if isinstance(member, property)}
    names -= {"offset", "job_id", "receipt_id", "stopping"}
    assert {name: getattr(made, name) for name in names} == {name: getattr(real, name) for name in names}


def test_a_test_message_can_have_a_receipt_id_and_follow_an_expired_lease():
    plain, message = (
        make_message("a"),
        make_message("a", receipt_id="ticket:1.2:", previous_lease_expired=True),
    )
    assert (plain.receipt_id, plain.previous_lease_expired) == (plain.job_id, False)
    assert (message.receipt_id, message.previous_lease_expired) == ("ticket:1.2:", True)


def test_a_test_message_records_its_first_settlement():
    message = make_message("a", delivery_count=3, is_last_attempt=True)
    message.extend(60)
    message.progress(Decimal(1))
    message.nack(KeyError("a"), delay=2)
    message.ack(result=1)
    assert (message.settled, message.error, message.delay, message.result) == (
        "nack",
        "KeyError: 'a'",
        2,
        None,
    )
    assert (message.last_progress, message.delivery_count, message.is_last_attempt) == ("1", 3, True)


def test_the_tests_of_the_guide_pass(tmp_path):
    file = tmp_path / "test_billing.py"
    file.write_text(example("python-testing.md", file.name) + LATER_TESTS)
    command = [sys.executable, "-m", "pytest", "-W", "error", "-p", "sluice.testing.fixtures", file]
    ended = subprocess.run(command, capture_output=True, text=True)
    assert (ended.returncode, "4 passed" in ended.stdout) == (0, True), ended.stdout


def test_a_failed_start_names_its_cause(tmp_path, monkeypatch):
    with pytest.raises(SluiceError, match="INVALID_ARGUMENT: brokers"):
        TestBroker(brokers=0)
    monkeypatch.setenv("SLUICE_TEST_PACKAGE", str(tmp_path))
    with pytest.raises(SluiceError, match=r"START_FAILED.*SLUICE_TEST_PACKAGE"):
        TestBroker()


def test_a_broker_that_does_not_respond_is_killed(monkeypatch):
    with TestBroker() as broker:
        monkeypatch.setattr("sluice.testing._broker._RESPONSE_SECONDS", 0.1)
        broker._process.send_signal(signal.SIGSTOP)
        with pytest.raises(SluiceError, match=r"TIMEOUT.*'drained'"):
            broker.drained("orders", timeout=0.1)


def test_the_clock_of_a_client_that_is_imported_in_frozen_time_advances():
    program = """
import freezegun, time
with freezegun.freeze_time("2020-01-01"):
    from sluice._clock import monotonic
    before = monotonic()
    time.sleep(0.05)
    assert monotonic() > before
"""
    subprocess.run([sys.executable, "-c", program], check=True)
