from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Literal, TypedDict

from . import _checks as checks
from ._errors import SluiceError, log_warnings
from ._json import to_json
from ._requests import Requests
from ._time import Duration, to_ms


class TopicOptions(TypedDict, total=False):
    """The fields of `POST /topics`. Without a retention option, the cluster's default retention applies."""

    #: A topic that is given a count grows only if it sets `growth`.
    partitions: int | None
    replication_factor: int | None
    #: When a partition is added automatically.
    growth: Literal["off", "messages", "bytes", "rate", "default"] | None
    growth_limit: int | None
    partitions_max: int | None
    #: How long a message is kept, or `math.inf`.
    retention: Duration | None
    retention_bytes: int | None
    retention_messages: int | None
    #: How long a message is kept after every consumer has finished it, or `math.inf`.
    retention_acked: Duration | None
    message_bytes_max: int | None
    dedup_window: Duration | None
    compacted: bool | None
    tombstone_retention: Duration | None
    acks: Literal["quorum", "leader"] | None


def create_topic(requests: Requests, topic: str, options: TopicOptions) -> bool:
    body = {"topic_name": checks.resource_name(topic, "topic")}
    for name, value in checks.check_options(options, _CHECKS).items():
        body[f"{name}_ms" if _CHECKS[name] in (_duration, _retention) else name] = value
    try:
        response = requests.send("POST", "/topics", to_json(body))
    except SluiceError as error:
        if error.code != "TOPIC_EXISTS":
            raise
        return False
    log_warnings(response)
    return response.get("created") is not False


def _duration(value: object, name: str) -> int:
    return to_ms(value, name, 0.001, checks.INTEGER_MAX // 1000)


def _retention(value: object, name: str) -> int | None:
    return None if value == math.inf else _duration(value, name)


_count = checks.integer(1, checks.INTEGER_MAX)

_CHECKS: Mapping[str, checks.Check] = {
    "partitions": _count,
    "replication_factor": _count,
    "growth": checks.one_of("off", "messages", "bytes", "rate", "default"),
    "growth_limit": _count,
    "partitions_max": _count,
    "retention": _retention,
    "retention_bytes": _count,
    "retention_messages": _count,
    "retention_acked": _retention,
    "message_bytes_max": _count,
    "dedup_window": _duration,
    "compacted": checks.instance_of(bool),
    "tombstone_retention": _duration,
    "acks": checks.one_of("quorum", "leader"),
}
