from __future__ import annotations

import json
import os
import socket
import threading
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Any, Literal, TypedDict

from . import _checks as checks
from ._filter import Filter
from ._job_options import RETRY_CHECKS, RETRY_DURATIONS, expand_backoff
from ._json import to_json
from ._time import DAY, Duration, to_epoch_ms, to_ms, to_seconds

DEFAULT_GROUP = "workers"
#: The maximum number of messages in one fetch, ack, nack or release request.
MESSAGES_MAX = 10_000


class GroupStart(TypedDict):
    group: str


class WorkOptions(TypedDict, total=False):
    """The options from `start` onwards belong to the whole group. A worker inherits those that it omits."""

    #: Default `workers`.
    group: str | None
    #: The number of handler calls that run at once: up to 1000 threads, or 10,000 tasks. Default 1.
    concurrency: int | None
    #: Stores the handler's return value, as JSON of up to 64 KiB, for `Job.result`.
    results: bool | None
    #: Fails a longer attempt. The worker command also kills the handler's process.
    handler_timeout: Duration | None
    #: How long a stopping worker waits for its handlers. Default: no limit.
    shutdown_timeout: Duration | None
    #: Stops the worker when it is set.
    stop: threading.Event | None
    #: Shown in the status of a job. Default: the host name and process id.
    worker_name: str | None

    #: The position of a new group. `{"group": name}` takes over that group's unfinished jobs, and
    #: inherits its settings. The name of a replaced, a forcibly deleted or a Kafka group has no default.
    start: Literal["earliest", "latest", "kafka"] | datetime | GroupStart | None
    #: Cannot change once the group exists. With `start={"group": name}`, `None` drops that group's filter.
    filter: Filter | None
    #: Cannot change once the group exists. Default `any`.
    order: Literal["any", "key", "time", "fair"] | None
    #: With `order="time"`: how long a message waits for earlier ones. Default 1 s.
    window: Duration | None
    #: How long the messages of a crashed worker wait for their redelivery. Default 30 s.
    lease: Duration | None
    #: The number of attempts before a message is dead-lettered. Default 10.
    max_deliveries: int | None
    #: How often a job's lease may expire without using an attempt, 0 to 100. One more expiry fails the job.
    #: By default, every expired lease uses an attempt.
    max_stalls: int
    #: Default: the topic's name followed by `.dead`.
    dead_letter_topic: str | None
    #: With `order="key"`: whether a dead letter blocks its key. Default `skip`.
    on_dead_letter: Literal["skip", "block"] | None
    #: Shorthand for this `retry_delay` with exponential backoff and jitter. Default 1 s.
    backoff: Duration | None
    #: The delay before a failed attempt is retried. It replaces the default backoff with a fixed delay,
    #: unless `retry_backoff` or `retry_jitter` has been set.
    retry_delay: Duration | None
    #: `exponential` doubles the delay after each attempt, and is the default without `retry_delay`.
    retry_backoff: Literal["fixed", "exponential"] | None
    #: The maximum retry delay with exponential backoff. Default: one hour.
    retry_delay_max: Duration | None
    #: Shortens each retry delay randomly, by up to half. Default `True`, unless `retry_delay` is set.
    retry_jitter: bool | None
    #: Deliveries per second to all workers together. 0 removes the limit.
    rate_limit: float | None
    #: With `order="fair"`: the number of messages of one key that are handled at once.
    key_concurrency: int | None
    #: With `order="fair"` or `"key"`: deliveries per second for each key.
    key_rate_limit: float | None
    #: How long a job's result is kept. Default: one day. It does not limit a failure whose dead letter
    #: exists, or a cancellation whose message exists.
    result_retention: Duration | None
    #: How long the dead letter of an expired job is kept, at least ten minutes. Default: no limit.
    expired_retention: Duration | None
    #: `none` fails the worker if retention has deleted messages that it had not received.
    auto_offset_reset: Literal["earliest", "none"] | None


@dataclass(frozen=True, slots=True)
class WorkerSettings:
    """The checked options of a worker. Durations are in seconds."""

    topic: str
    #: The fields of the registration request that come from the options.
    group_fields: Mapping[str, Any]
    #: `None` for a handler of single messages.
    batch_size: int | None
    worker_name: str
    group: str = DEFAULT_GROUP
    concurrency: int = 1
    results: bool = False
    handler_timeout: float | None = None
    shutdown_timeout: float | None = None
    stop: threading.Event | None = None
    #: How many calls may wait for a process. Only the worker command sets it.
    prefetch: int = 0
    #: Whether a nack without a delay is retried at once, despite its job's options. Only `TestJobs` sets it.
    skips_backoff: bool = False


def check_work_options(topic: object, options: WorkOptions, batch_size: int | None) -> WorkerSettings:
    if options.get("max_stalls", 0) is None:
        raise TypeError(
            "max_stalls cannot be None. Omit it to keep the group's setting, "
            "or remove that with `sluice group alter --max-stalls none`."
        )
    given = expand_backoff(checks.check_options(options, {**_WORKER_CHECKS, **_GROUP_CHECKS}))
    own = {name: given.pop(name) for name in _WORKER_CHECKS if name in given}
    own.setdefault("worker_name", f"{socket.gethostname()[:53]}-{os.getpid()}")
    durations = {*_DURATIONS, *RETRY_DURATIONS}
    fields = {f"{name}_ms" if name in durations else name: value for name, value in given.items()}
    if isinstance(fields.get("start"), Mapping) and "filter" in options:
        fields.setdefault("filter", None)
    return WorkerSettings(checks.resource_name(topic, "topic"), fields, batch_size, **own)


def _start(value: object, name: str) -> object:
    if isinstance(value, datetime):
        return to_epoch_ms(value, name)
    if isinstance(value, Mapping) and value.keys() == {"group"}:
        return {"group": checks.resource_name(value["group"], "the group in start")}
    if value not in ("earliest", "latest", "kafka"):
        choices = "'earliest', 'latest', 'kafka', a datetime or {'group': name}"
        raise ValueError(f"{name} must be {choices}, not {value!r}")
    return value


def _filter(value: object, name: str) -> object:
    if not isinstance(value, Mapping):
        raise TypeError(f"{name} must be a dict with 'headers', 'key' or both, not {value!r}")
    # The API reads null as absent, which would widen the filter.
    if any(part is None for part in value.values()):
        raise ValueError(f"{name} cannot contain None: {value!r}")
    return json.loads(to_json(value, name))


def _order(value: object, name: str) -> object:
    if value == "partition":
        raise ValueError(
            "The Python client does not support order='partition'. Use 'key', or a Kafka client."
        )
    return checks.one_of("any", "key", "time", "fair")(value, name)


_WORKER_CHECKS: Mapping[str, checks.Check] = {
    "group": checks.resource_name,
    "concurrency": checks.integer(1, MESSAGES_MAX),
    "results": checks.instance_of(bool),
    "handler_timeout": partial(to_seconds, low=0.001),
    "shutdown_timeout": to_seconds,
    "stop": checks.instance_of(threading.Event),
    "worker_name": checks.short_text(64),
}
_DURATIONS: Mapping[str, checks.Check] = {
    "window": partial(to_ms, low=0.001, high=60),
    "lease": partial(to_ms, low=1, high=DAY),
    "result_retention": partial(to_ms, low=1, high=30 * DAY),
    "expired_retention": partial(to_ms, low=1, high=3650 * DAY),
}
_GROUP_CHECKS: Mapping[str, checks.Check] = {
    "start": _start,
    "filter": _filter,
    "order": _order,
    "max_deliveries": checks.integer(1, 1000),
    "max_stalls": checks.integer(0, 100),
    "dead_letter_topic": checks.resource_name,
    "on_dead_letter": checks.one_of("skip", "block"),
    **RETRY_CHECKS,
    "rate_limit": checks.rate,
    "key_concurrency": checks.integer(0, 10_000),
    "key_rate_limit": checks.rate,
    "auto_offset_reset": checks.one_of("earliest", "none"),
    **_DURATIONS,
}
