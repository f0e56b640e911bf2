import math
from dataclasses import replace
from datetime import datetime, timedelta, timezone
from decimal import Decimal

import pytest

from sluice import Schedule, SluiceError

from running import stored, until


def test_a_topic_is_created_once(sluice, topic):
    assert sluice.create_topic(topic, partitions=2, retention=math.inf, dedup_window=timedelta(hours=1))
    assert not sluice.create_topic(topic, partitions=3)
    created = sluice.request("GET", f"/topics/{topic}")
    assert (len(created["partitions"]), created["dedup_window_ms"]) == (2, 3_600_000)
    assert created.get("retention_ms") is None


def test_an_interval_ticks_until_its_limit(sluice, topic):
    until(lambda: sluice.schedule(topic, "a", Decimal(1), every=0.1, limit=2, key="k").state == "finished")
    until(lambda: len(stored(sluice, topic)) >= 2)
    assert [(one["message"], one["key"]) for one in stored(sluice, topic)] == [('"1"', "k")] * 2


def test_a_schedule_keeps_its_options_and_can_be_paused_resumed_and_deleted(sluice, topic):
    start = datetime.now(timezone.utc).replace(minute=0, second=0, microsecond=0) + timedelta(days=1)
    end = start + timedelta(days=1)
    plain = {
        "cron": "0 * * * *",
        "time_zone": "Europe/Berlin",
        "missed": "none",
        "overlap": "skip",
        "group": "g",
    }
    assert not sluice.unschedule(topic, "a/b")
    for changed in (True, False):
        result = sluice.schedule(topic, "a/b", b"\xff", start_at=start, end_at=end, expires_in=60, **plain)
        assert result == Schedule("active", start, changed)
    converted = {"end_at": end.timestamp() * 1000, "expires_in_ms": 60_000, "message_base64": "/w=="}
    (listed,) = sluice.request("GET", f"/topics/{topic}/schedules")["schedules"]
    assert listed.items() >= (plain | converted).items()
    assert sluice.pause_schedule(topic, "a/b") == Schedule("paused", None, True)
    assert sluice.resume_schedule(topic, "a/b") == Schedule("active", start, True)
    assert [sluice.unschedule(topic, "a/b") for _ in range(2)] == [True, False]
    with pytest.raises(SluiceError, match="SCHEDULE_NOT_FOUND"):
        sluice.pause_schedule(topic, "a/b")


@pytest.mark.parametrize(
    ("value", "options", "change"),
    [
        (
            b"\xff",
            {
                "cron": "0 3 * * *",
                "time_zone": "Asia/Kolkata",
                "start_at": datetime(2100, 1, 1, tzinfo=timezone.utc),
                "end_at": datetime(2101, 1, 1, tzinfo=timezone.utc),
                "limit": 3,
                "missed": "none",
                "overlap": "skip",
                "group": "g",
                "expires_in": timedelta(milliseconds=1001),
                "key": b"\xfe",
                "headers": {"a": "é"},
            },
            {"cron": "0 4 * * *"},
        ),
        (
            "",
            {"every": timedelta(hours=1), "missed": "one", "key": "k", "tombstone": True},
            {"every": timedelta(hours=2)},
        ),
    ],
)
def test_a_listed_schedule_can_be_set_again_and_changed(sluice, topic, value, options, change):
    sluice.schedule(topic, "a/b", value, **options)
    sluice.schedule(topic, "c", {"n": 1}, cron="@every 1h30m", time_zone="Etc/UTC")
    sluice.pause_schedule(topic, "a/b")
    listed, other = sluice.schedules(topic)
    assert (listed.id, listed.value, listed.options, listed.state) == ("a/b", value, options, "paused")
    assert (other.value, other.options["every"]) == ('{"n":1}', timedelta(minutes=90))
    assert not sluice.schedule(topic, listed.id, listed.value, **listed.options).changed
    assert sluice.schedule(topic, listed.id, listed.value, **listed.options | change).changed
    assert sluice.schedules(topic, "a/b") == [replace(listed, options=options | change)]


def test_a_list_has_every_page_and_omits_the_messages_beyond_its_size_limit(sluice, topic, monkeypatch):
    monkeypatch.setattr("sluice._schedule_list._MESSAGES_BYTES_MAX", 1_300_000)
    large = "x" * 600_000
    for name in "abc":
        sluice.schedule(topic, name, large, cron="@yearly", key="k")
    listed = sluice.schedules(topic)
    assert [one.message_omitted for one in listed] == [False, False, True]
    with pytest.raises(SluiceError, match="List it by its id"):
        sluice.schedule(topic, "c", listed[2].value, **listed[2].options)
    assert sluice.schedules(topic, "c")[0].value == large


def test_an_ambiguous_schedule_is_rejected(sluice, topic):
    with pytest.raises(SluiceError, match="to require both"):
        sluice.schedule(topic, "a", "", cron="0 9 1-7 * MON")
    assert sluice.schedule(topic, "a", "", cron="0 9 1-7 * |MON").warnings == ()
