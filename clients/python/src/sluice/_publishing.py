from __future__ import annotations

from base64 import b64encode
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from ._errors import PartialPublishError, SluiceError
from ._interrupt import Interrupt
from ._job_options import RETRY_DURATIONS
from ._json import to_json
from ._outgoing import OutgoingMessage
from ._receipt import Receipt
from ._requests import Requests
from ._time import optional_time

_BATCH_COUNT_MAX = 1000
_BATCH_BYTES_MAX = 512 * 1024
#: The options whose fields end with `_ms`.
DURATIONS = ("delay", "every", "expires_in", *RETRY_DURATIONS)

_Batch = list[tuple[OutgoingMessage, bytes]]


def publish(
    requests: Requests, topic: str, messages: Sequence[OutgoingMessage], interrupt: Interrupt | None = None
) -> list[Receipt]:
    """Sends one request at a time, which keeps the order."""
    receipts: list[Receipt] = []
    try:
        for batch in _batches(messages):
            receipts += _send(requests, topic, batch, interrupt)
    except SluiceError as error:
        if not receipts:
            raise
        partial = PartialPublishError(
            error.code,
            f"{error.message} (the first {len(receipts)} of {len(messages)} messages are stored)",
            retriable=error.retriable,
            outcome="unknown",
            response=error.response,
        )
        partial.receipts = receipts
        raise partial from error
    return receipts


def _batches(messages: Sequence[OutgoingMessage]) -> Iterator[_Batch]:
    batch: _Batch = []
    size = 0
    for message in messages:
        encoded = to_json(request_fields(message.value, message.options))
        if batch and (len(batch) == _BATCH_COUNT_MAX or size + len(encoded) > _BATCH_BYTES_MAX):
            yield batch
            batch, size = [], 0
        batch.append((message, encoded))
        size += len(encoded)
    if batch:
        yield batch


def request_fields(value: str | bytes, options: Mapping[str, Any]) -> dict[str, object]:
    fields = {"message": value, **options}
    for name in ("message", "key"):
        if isinstance(fields.get(name), bytes):
            fields[f"{name}_base64"] = b64encode(fields.pop(name)).decode()
    for name in DURATIONS:
        if name in fields:
            fields[f"{name}_ms"] = fields.pop(name)
    return fields


def _send(requests: Requests, topic: str, batch: _Batch, interrupt: Interrupt | None) -> list[Receipt]:
    body = b'{"messages":[%b]}' % b",".join(encoded for _, encoded in batch)
    response = requests.send("POST", f"/topics/{topic}/messages", body, interrupt=interrupt)
    stored = response.get("messages", ())
    if len(stored) != len(batch):
        text = f"The response confirms {len(stored)} of {len(batch)} messages."
        raise SluiceError("NOT_SLUICE", text, outcome="unknown")
    return [_receipt(topic, message, fields) for (message, _), fields in zip(batch, stored, strict=True)]


def _receipt(topic: str, message: OutgoingMessage, fields: Mapping[str, Any]) -> Receipt:
    has_position = "offset" in fields
    # The cluster also reports the client's own retry as a duplicate.
    is_own = "dedup_key" not in message.options or fields.get("retried", False)
    return Receipt(
        topic,
        job_id="{partition}:{offset}:{timestamp}".format_map(fields) if has_position else fields["job_id"],
        partition=fields.get("partition"),
        offset=fields.get("offset"),
        deliver_at=optional_time(fields.get("deliver_at")),
        duplicate=fields.get("duplicate", False) and not is_own,
        group=message.options.get("dedup_group"),
    )
