from __future__ import annotations

import itertools
import json
import math
import threading
from base64 import b64encode
from collections.abc import Callable, Mapping
from datetime import datetime, timezone
from typing import Any, Literal
from uuid import UUID

from .. import _checks as checks
from .._delivery import Delivery
from .._encoding import Encoding
from .._message import Message, MessageOwner
from .._outgoing import OutgoingMessage, encode_value
from .._settlement import Result, Settlement
from .._work_options import DEFAULT_GROUP

_offsets = itertools.count()


class TestMessage(Message):
    """A message that records its handler's calls instead of sending them. `make_message` returns it."""

    __test__ = False

    def __init__(
        self, topic: str, group: str, fields: Mapping[str, Any], delivery: Delivery, encoding: Encoding
    ) -> None:
        recorder = _Recorder(self)
        owner = MessageOwner(topic, group, threading.RLock(), recorder, recorder, encoding)
        super().__init__(fields, delivery, owner)
        #: Which of these methods the handler has called first.
        self.settled: Literal["ack", "nack", "release"] | None = None
        #: The arguments of that call. The delay is in seconds.
        self.result: Any = None
        self.error: str | None = None
        self.delay: float | None = None

    @property
    def last_progress(self) -> Any:
        return json.loads(self._delivery.progress or b"null")


class _Recorder:
    """Takes the place of a worker's `Settlements` and `Leases`."""

    def __init__(self, message: TestMessage) -> None:
        self._message = message

    def add(
        self, delivery: Delivery, settlement: Settlement, result: Result | None = None, outcome: object = None
    ) -> None:
        if delivery.state != "open":
            return
        delivery.state = "settled"
        assert settlement.action != "extend", "only a supervisor stalls a job"
        self._message.settled = settlement.action
        self._message.result = json.loads(result.json) if result and result.json else None
        self._message.error = settlement.error
        self._message.delay = None if settlement.delay_ms is None else settlement.delay_ms / 1000

    def extend(self, *_: object) -> None:
        """The lease of a test message never expires."""


def make_message(
    value: object,
    *,
    topic: str = "test",
    group: str = DEFAULT_GROUP,
    key: str | bytes | UUID | None = None,
    headers: Mapping[str, str] | None = None,
    dedup_key: str | UUID | None = None,
    timestamp: datetime | None = None,
    receipt_id: str | None = None,
    priority: int = 0,
    delivery_count: int = 1,
    max_deliveries: int | None = None,
    is_last_attempt: bool = False,
    previous_lease_expired: bool = False,
    encoder: Callable[[Any], object] | None = None,
) -> TestMessage:
    """Returns the message that a handler would receive if `value` were published."""
    encoding = Encoding(encoder)
    sent = OutgoingMessage(
        encode_value(value, encoding),
        key=key,
        headers=headers,
        dedup_key=dedup_key,
        priority=priority,
        timestamp=timestamp or datetime.now(timezone.utc),
    )
    fields = {
        **sent.options,
        "message": sent.value,
        "partition": f"{checks.resource_name(topic, 'topic')}.1",
        "offset": next(_offsets),
        "delivery_count": checks.integer(1, checks.INTEGER_MAX)(delivery_count, "delivery_count"),
        "previous_lease_expired": previous_lease_expired,
    }
    fields["job_id"] = fields["ack_id"] = "{partition}:{offset}:{timestamp}".format_map(fields)
    if receipt_id is not None:
        fields["receipt_id"] = checks.text(receipt_id, "receipt_id")
    for name in ("message", "key"):
        if isinstance(fields.get(name), bytes):
            try:
                fields[name] = fields[name].decode()
            except UnicodeDecodeError:
                fields[f"{name}_base64"] = b64encode(fields.pop(name)).decode()
    if max_deliveries is not None:
        fields["max_deliveries"] = checks.integer(1, 1000)(max_deliveries, "max_deliveries")
    delivery = Delivery(fields, math.inf, 0, delivery_count if is_last_attempt else delivery_count + 1)
    if is_last_attempt:
        delivery.last_from = -math.inf
    return TestMessage(topic, checks.resource_name(group, "group"), fields, delivery, encoding)
