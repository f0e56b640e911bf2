from __future__ import annotations

import copy
from collections.abc import Mapping
from datetime import datetime
from typing import TYPE_CHECKING, Any, Literal
from uuid import UUID

from . import _checks as checks
from ._encoding import Encoding
from ._job_options import JOB_CHECKS, JobOptions, expand_backoff
from ._json import to_json
from ._time import Duration, to_epoch_ms, to_ms

if TYPE_CHECKING:
    from typing_extensions import Unpack

_BINARY = (bytes, bytearray, memoryview)
#: The start of 1980. The cluster takes an earlier due time for one in seconds, and rejects it.
_PLAUSIBLE_MS_MIN = 315_532_800_000


class PublishOptions(JobOptions, total=False):
    #: The message key. Messages with the same key go to the same partition, and keep their order in it.
    key: str | bytes | UUID | None
    headers: Mapping[str, str] | None
    #: Appends the message to the topic after this long.
    delay: Duration | None
    #: Appends the message to the topic at this time, which needs a time zone.
    deliver_at: datetime | None
    #: The delayed message's name, for `Sluice.cancel`. It replaces a waiting message with this name.
    schedule_id: str | UUID | None
    #: The topic stores one message with this dedup key, until `dedup_until`.
    dedup_key: str | UUID | None
    #: `window` (default): the topic's deduplication window. `finished`: until the job has finished.
    #: `removed`: until the job is cancelled, discarded or `unknown`.
    dedup_until: Literal["window", "finished", "removed"] | None
    #: The consumer group for `dedup_until="finished"` or `"removed"`.
    dedup_group: str | None
    #: The job is dead-lettered instead of started this long after it is published, or after its delay.
    expires_in: Duration | None
    #: The deadline for starting the job, which needs a time zone.
    expires_at: datetime | None
    #: Counted from 1.
    partition: int | None
    timestamp: datetime | None


class OutgoingMessage:
    """A value with its options, for `publish_all`. `str` and `bytes` are unchanged, and the rest is JSON."""

    __slots__ = ("_unencoded", "options", "value")

    def __init__(self, value: object, **options: Unpack[PublishOptions]) -> None:
        #: Empty for a value that needs the client's encoding.
        self.value: str | bytes = ""
        self._unencoded: object = None
        if _is_raw(value):
            self.value = _text_or_bytes(value, "the value")
        else:
            try:
                self.value = to_json(value, "the value").decode()
            except TypeError:
                self._unencoded = copy.deepcopy(value)
        #: The checked options, with durations and times in milliseconds.
        self.options: dict[str, Any] = expand_backoff(checks.check_options(options, PUBLISH_CHECKS))
        given = self.options.keys()
        if {"delay", "deliver_at"} <= given:
            raise ValueError("Pass either delay or deliver_at")
        if {"expires_in", "expires_at"} <= given:
            raise ValueError("Pass either expires_in or expires_at")
        if "schedule_id" in given and given.isdisjoint({"delay", "deliver_at"}):
            raise ValueError("schedule_id needs delay or deliver_at")
        if {"schedule_id", "dedup_key"} <= given:
            raise ValueError(
                "Pass either schedule_id, which replaces a message, or dedup_key, which keeps it"
            )
        if "dedup_until" in given and "dedup_key" not in given:
            raise ValueError("dedup_until needs dedup_key")
        if "dedup_group" in given and self.options.get("dedup_until") not in ("finished", "removed"):
            raise ValueError("dedup_group needs dedup_until='finished' or 'removed'")


def encode_value(value: object, encoding: Encoding) -> str | bytes:
    if _is_raw(value):
        return _text_or_bytes(value, "the value")
    return encoding.to_json(value, "the value").decode()


def prepare(item: object, encoding: Encoding, headers: Mapping[str, str]) -> OutgoingMessage:
    """Applies a client's encoding and headers to a value or a message, which it does not change."""
    message = item if isinstance(item, OutgoingMessage) else OutgoingMessage(encode_value(item, encoding))
    if message._unencoded is None and not headers:
        return message
    prepared = copy.copy(message)
    if message._unencoded is not None:
        prepared.value = encode_value(message._unencoded, encoding)
    if headers:
        prepared.options = {**message.options, "headers": {**headers, **message.options.get("headers", {})}}
    return prepared


def _is_raw(value: object) -> bool:
    if isinstance(value, OutgoingMessage):
        raise TypeError("Pass an OutgoingMessage to publish_all(), or its value and options to publish()")
    return isinstance(value, (str, *_BINARY))


def _due_time(value: object, name: str) -> int:
    ms = to_epoch_ms(value, name)
    return 0 if ms < _PLAUSIBLE_MS_MIN else ms


def _text_or_bytes(value: object, name: str) -> str | bytes:
    return bytes(value) if isinstance(value, _BINARY) else checks.text(value, name)


def check_headers(value: object, name: str) -> dict[str, str]:
    if not isinstance(value, Mapping):
        raise TypeError(f"{name} must be a mapping of strings, not {type(value).__name__}")
    return {checks.text(k, "a header's name"): checks.text(v, f"the header {k!r}") for k, v in value.items()}


PUBLISH_CHECKS: Mapping[str, checks.Check] = {
    "key": checks.or_uuid(_text_or_bytes),
    "headers": check_headers,
    "delay": to_ms,
    "deliver_at": _due_time,
    "schedule_id": checks.schedule_id,
    "dedup_key": checks.or_uuid(checks.short_text(200)),
    "dedup_until": checks.one_of("window", "finished", "removed"),
    "dedup_group": checks.resource_name,
    "expires_in": lambda value, name: to_ms(value, name, 0.001),
    "expires_at": to_epoch_ms,
    "partition": checks.integer(1, 999_999_999),
    "timestamp": to_epoch_ms,
    **JOB_CHECKS,
}
