"""Builds the calls of the outbox's SQL functions."""

from __future__ import annotations

import itertools
import uuid
from base64 import b64encode
from collections.abc import Sequence
from typing import Any

from ._job_options import JOB_CHECKS, RETRY_DURATIONS
from ._json import to_json
from ._outgoing import OutgoingMessage
from ._receipt import Receipt

_COLUMNS = """outbox text, topic text, value text, key text, headers jsonb, delay float8, deliver_at bigint,
  schedule_id text, dedup_key text, dedup_until text, dedup_group text, ticket uuid, expires_in float8,
  expires_at bigint, job_options jsonb"""
_ARGUMENTS = """topic, decode(value, 'base64'), key => decode(key, 'base64'), headers => headers,
  deliver_at => coalesce(to_timestamp(deliver_at / 1000.0), clock_timestamp() + delay * interval '1 ms')"""
_PUBLISH = f"sluice.outbox_add('message', outbox, {_ARGUMENTS}, schedule_id => schedule_id)"
_PUBLISH_UNIQUE = f"""sluice.publish_unique_bytes({_ARGUMENTS}, dedup_key => dedup_key,
  dedup_until => dedup_until, dedup_group => dedup_group, outbox => outbox, ticket => ticket)"""
_EXPIRE = "sluice.expire(topic, {}, expires_in * interval '1 ms', to_timestamp(expires_at / 1000.0), outbox)"
_SET_OPTIONS = "sluice.set_options(topic, {}, job_options, outbox)"
_CANCEL = "sluice.cancel(topic, schedule_id, outbox)"

#: PostgreSQL cannot parse a much longer query.
_SQL_BYTES_MAX = 500_000_000

_Row = dict[str, Any]


class Outbox:
    def __init__(self, name: str | None) -> None:
        self._name = name

    def inserts(self, topic: str, messages: Sequence[OutgoingMessage]) -> tuple[list[str], list[Receipt]]:
        """Returns the statements that insert the messages, and the receipts that are valid afterwards."""
        rows = [self._row(topic, message) for message in messages]
        statements = [_select(call, list(run)) for call, run in itertools.groupby(rows, key=_call_for)]
        if (size := sum(map(len, statements))) > _SQL_BYTES_MAX:
            raise ValueError(f"The messages are {size} bytes as SQL, but the limit is {_SQL_BYTES_MAX}")
        return statements, [_receipt(row) for row in rows]

    def cancellation(self, topic: str, schedule_id: str) -> list[str]:
        _check_storable(schedule_id)
        return [_select(_CANCEL, [{"topic": topic, "schedule_id": schedule_id, "outbox": self._name}])]

    def _row(self, topic: str, message: OutgoingMessage) -> _Row:
        options = message.options
        for name in ("partition", "timestamp"):
            if name in options:
                raise ValueError(f"{name} cannot be combined with transaction")
        headers = options.get("headers", {})
        _check_storable(*headers, *headers.values(), _name_in(options))
        ticket = str(uuid.uuid4())
        # The cluster does not store a header whose value is null.
        stored = headers if "dedup_key" in options else {**headers, f"sluice.ticket.{ticket}": None}
        job_options = {
            f"{name}_ms" if name in RETRY_DURATIONS else name: value
            for name, value in options.items()
            if name in JOB_CHECKS
        }
        return {
            **options,
            **({"job_options": job_options} if job_options else {}),
            "outbox": self._name,
            "topic": topic,
            "value": _base64(message.value),
            "key": _base64(options["key"]) if "key" in options else None,
            "headers": stored or None,
            "ticket": ticket,
        }


def _call_for(row: _Row) -> str:
    call = _PUBLISH_UNIQUE if "dedup_key" in row else _PUBLISH
    if "job_options" in row:
        call = _SET_OPTIONS.format(call)
    return _EXPIRE.format(call) if "expires_in" in row or "expires_at" in row else call


def _select(call: str, rows: list[_Row]) -> str:
    """A query with several statements cannot have parameters. In base64, no content can be read as SQL."""
    data = f"convert_from(decode('{_base64(to_json(rows))}', 'base64'), 'UTF8')::json"
    return f"SELECT count({call}) FROM json_to_recordset({data}) AS message ({_COLUMNS})"


def _receipt(row: _Row) -> Receipt:
    job_id = f"ticket:{row['ticket']}:{_name_in(row)}"
    return Receipt(row["topic"], job_id=job_id, group=row.get("dedup_group"))


def _name_in(options: _Row) -> str:
    name: str = options.get("dedup_key") or options.get("schedule_id", "")
    return name


def _check_storable(*texts: str) -> None:
    if any("\0" in text for text in texts):
        raise ValueError("PostgreSQL cannot store U+0000 in a header, a dedup_key or a schedule_id")


def _base64(value: str | bytes) -> str:
    return b64encode(value.encode() if isinstance(value, str) else value).decode()
