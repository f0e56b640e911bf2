from __future__ import annotations

from base64 import b64decode
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Literal, cast
from urllib.parse import quote
from uuid import UUID

from . import _checks as checks
from ._errors import SluiceError
from ._job_options import JOB_CHECKS
from ._publishing import DURATIONS
from ._requests import Requests
from ._schedules import ScheduleOptions
from ._time import from_epoch_ms, optional_time

_MESSAGES_BYTES_MAX = 64 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class ScheduleInfo:
    """A listed schedule. `schedule(topic, info.id, info.value, **info.options)` sets it again."""

    id: str
    #: The options that the schedule has, including `key` and `headers`.
    options: ScheduleOptions
    state: Literal["active", "paused", "finished"]
    #: `None` unless the schedule is active.
    next_run_at: datetime | None
    #: The ticks that have counted towards `limit`.
    tick_count: int | None
    #: When the newest tick or extra run was published.
    last_run_at: datetime | None
    last_job_id: str | None
    #: Whether the value, key and headers are missing, because the list's messages would exceed 64 MiB.
    message_omitted: bool
    _value: str | bytes = field(repr=False)

    @property
    def value(self) -> str | bytes:
        """The stored text, which may be JSON, or `bytes` if it is not UTF-8. Raises if it was omitted."""
        if self.message_omitted:
            text = f"Schedule {self.id!r} was listed without its value. List it by its id."
            raise SluiceError("INVALID_MESSAGE", text)
        return self._value


def list_schedules(requests: Requests, topic: str, schedule_id: str | UUID | None) -> list[ScheduleInfo]:
    path = f"/topics/{checks.resource_name(topic, 'topic')}/schedules?limit=1000"
    if schedule_id is not None:
        path += f"&schedule_id={quote(checks.schedule_id(schedule_id, 'schedule_id'), safe='')}"
    schedules = []
    room = _MESSAGES_BYTES_MAX
    after = ""
    while True:
        page = requests.send("GET", path + after)
        for entry in page["schedules"]:
            size = _size_of(entry)
            schedules.append(_info_of(entry, fits=size <= room))
            room -= size if size <= room else 0
        if "next" not in page:
            return schedules
        after = f"&after={quote(page['next'], safe='')}"


def _text_or_bytes(entry: Mapping[str, Any], name: str) -> str | bytes | None:
    encoded = entry.get(f"{name}_base64")
    return entry.get(name) if encoded is None else b64decode(encoded)


def _size_of(entry: Mapping[str, Any]) -> int:
    headers = entry.get("headers", {})
    parts = [_text_or_bytes(entry, "message"), _text_or_bytes(entry, "key"), *headers, *headers.values()]
    return sum(len(part.encode() if isinstance(part, str) else part) for part in parts if part)


def _info_of(entry: Mapping[str, Any], *, fits: bool) -> ScheduleInfo:
    message = entry if fits else {}
    # An interval is listed without its `cron`, so that a new `every` contradicts nothing.
    names = ("limit", "missed", "overlap", "group", *(() if "every_ms" in entry else ("cron", "time_zone")))
    options = {
        **{name: entry.get(name) for name in (*names, *JOB_CHECKS)},
        **{name: from_epoch_ms(entry[name]) for name in ("start_at", "end_at") if name in entry},
        **{name: timedelta(milliseconds=entry[f"{name}_ms"]) for name in DURATIONS if f"{name}_ms" in entry},
        **{name: message.get(name) for name in ("headers", "tombstone")},
        "key": _text_or_bytes(message, "key"),
    }
    state = entry["state"]
    last_run = entry.get("last_run", {})
    return ScheduleInfo(
        entry["schedule_id"],
        cast(ScheduleOptions, {name: value for name, value in options.items() if value is not None}),
        state,
        optional_time(entry["deliver_at"] if state == "active" else None),
        entry.get("tick_count"),
        optional_time(last_run.get("published_at")),
        last_run.get("job_id"),
        not fits,
        _text_or_bytes(message, "message") or "",
    )
