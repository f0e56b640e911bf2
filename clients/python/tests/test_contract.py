"""Compares what the client sends with docs/openapi.json."""

import json
import re
from datetime import datetime, timedelta, timezone
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import pytest

from sluice import (
    JobError,
    OutgoingMessage,
    PublishOptions,
    ScheduleOptions,
    TopicOptions,
    UnrecoverableError,
    WorkOptions,
)

from running import LIMIT, group_of, until

API = json.loads((Path(__file__).parents[3] / "docs/openapi.json").read_text())
NOW = datetime.now(timezone.utc)

#: For each group: its options, and the settings that the cluster has to report.
GROUPS = {
    "keyed": (
        {"order": "key", "on_dead_letter": "block", "backoff": 0.25, "retry_delay_max": timedelta(minutes=1)},
        {"order": "key", "on_dead_letter": "block", "retry_delay_ms": 250, "retry_delay_max_ms": 60_000}
        | {"retry_backoff": "exponential", "retry_jitter": True},
    ),
    "fair": (
        {"order": "fair", "key_concurrency": 2, "key_rate_limit": 50.5, "rate_limit": 99, "lease": 45},
        {"order": "fair", "key_concurrency": 2, "key_rate_limit": 50.5, "rate_limit": 99, "lease_ms": 45_000},
    ),
    "timed": (
        {"order": "time", "window": 0.07, "retry_delay": 2, "retry_backoff": "fixed", "retry_jitter": True},
        {
            "order": "time",
            "window_ms": 70,
            "retry_delay_ms": 2000,
            "retry_backoff": "fixed",
            "retry_jitter": True,
        },
    ),
    "strict": (
        {
            "max_deliveries": 7,
            "max_stalls": 2,
            "dead_letter_topic": "graves",
            "result_retention": 90,
            "expired_retention": 600,
            "auto_offset_reset": "none",
        }
        | {"start": NOW - timedelta(hours=1)},
        {"deliveries_max": 7, "dead_letter_topic": "graves", "result_retention_ms": 90_000}
        | {"auto_offset_reset": "none", "expired_retention_ms": 600_000, "max_stalls": 2},
    ),
}


def variants(schema):
    while "$ref" in schema:
        kind, name = schema["$ref"].split("/")[-2:]
        schema = API["components"][kind][name]
    return [schema, *(one for part in schema.get("anyOf", schema.get("oneOf", [])) for one in variants(part))]


def properties(schema):
    return {name: part for one in variants(schema) for name, part in one.get("properties", {}).items()}


def body_fields(operation):
    content = operation.get("requestBody", {}).get("content", {})
    return properties(content.get("application/json", {}).get("schema", {}))


def check_against_the_api(request):
    """Returns the request's route."""
    url = urlsplit(request.path)
    (route,) = (one for one in API["paths"] if re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", one), url.path))
    operation = API["paths"][route][request.method.lower()]
    assert parse_qs(url.query).keys() <= {variants(one)[0]["name"] for one in operation.get("parameters", [])}
    fields = body_fields(operation)
    assert request.body.keys() <= fields.keys()
    for message in request.body.get("messages", []):
        (items,) = (one["items"] for one in variants(fields["messages"]) if "items" in one)
        assert message.keys() <= properties(items).keys()
    return f"{request.method} {route}"


def test_every_group_setting_of_the_api_is_an_option():
    fields = body_fields(API["paths"]["/consumer/register"]["post"]).keys()
    others = {"topic", "topic_name", "ack", "ephemeral", "deliveries_max", "other_topics"}
    assert {field.removesuffix("_ms") for field in fields - others} <= WorkOptions.__annotations__.keys()


@pytest.mark.parametrize(
    ("options", "route", "method"),
    [(TopicOptions, "/topics", "post"), (ScheduleOptions, "/topics/{topic}/schedules/{schedule_id}", "put")],
)
def test_every_field_of_a_topic_and_a_schedule_is_an_option(options, route, method):
    others = {
        "topic_name",
        "topic",
        "name",
        "retention_by_key",
        "topic_purpose",  # Only a library that manages its own topics names one, as the BullMQ backend does.
        "message",
        "message_base64",
        "key_base64",
    }
    fields = body_fields(API["paths"][route][method]).keys() - others
    assert {field.removesuffix("_ms") for field in fields} == options.__annotations__.keys() - {"backoff"}


def test_every_route_and_field_is_in_the_api(sluice, topic, proxy, proxied, proxied_workers):
    def handle(message):
        message.progress(1)
        if message.text == "fail":
            raise UnrecoverableError
        if not proxy.sent("/release"):
            message.release(delay=0.01)
        elif message.delivery_count == 1:
            message.nack("again", delay=0)
        return object()

    stop = proxied_workers.start(handle, results=True, lease=60, worker_name="tester")
    until(lambda: proxy.sent("/consume"))
    options = [
        {"key": b"\xff", "headers": {"a": "b"}, "partition": 1, "timestamp": NOW},
        {"key": "k", "dedup_key": "d", "dedup_until": "finished", "dedup_group": "workers"},
        {"delay": 3600, "schedule_id": "s", "expires_in": 60},
        {"deliver_at": NOW + timedelta(hours=1), "expires_at": NOW + timedelta(hours=2)},
        {"priority": -1, "max_deliveries": 3, "backoff": 1, "retry_delay_max": 2},
        {"retry_delay": 1, "retry_backoff": "fixed", "retry_jitter": False},
    ]
    assert set().union(*options) == PublishOptions.__annotations__.keys()
    receipts = proxied.publish_all(topic, [OutgoingMessage(b"a", **one) for one in options])
    for receipt in (receipts[1], proxied.publish(topic, "fail")):
        with pytest.raises(JobError, match=r"INVALID_RESULT|JOB_FAILED"):
            proxied.job(receipt).result(LIMIT)
    job = proxied.job(receipts[1])
    assert (job.cancel().state, job.retry(), proxied.cancel(topic, "s")) == ("completed", False, True)
    assert (job.data().text, job.discard()) == ("a", False)
    assert proxy.sent("/consume")[0].body["worker"] == "tester"
    stop()

    for group, (given, expected) in GROUPS.items():
        stop = proxied_workers.start(print, group=group, **given)
        sluice.job(sluice.publish(topic, "a"), group=group).result(LIMIT)
        stop()
        assert group_of(sluice, topic, group)["settings"].items() >= expected.items()

    assert {check_against_the_api(request) for request in proxy.requests} == {
        "DELETE /topics/{topic}/scheduled/{schedule_id}",
        "GET /groups/{group}",
        "GET /topics/{topic}",
        "GET /topics/{topic}/jobs/{job_id}",
        "GET /topics/{topic}/jobs/{job_id}/data",
        *(f"POST /consumer/{name}" for name in ("ack", "consume", "extend", "nack", "register", "release")),
        "POST /topics",
        "POST /topics/{topic}/jobs/{job_id}/cancel",
        "POST /topics/{topic}/jobs/{job_id}/discard",
        "POST /topics/{topic}/jobs/{job_id}/retry",
        "POST /topics/{topic}/messages",
    }
