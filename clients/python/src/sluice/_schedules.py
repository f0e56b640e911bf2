from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal
from urllib.parse import quote
from uuid import UUID

from . import _checks as checks
from ._errors import SluiceError, log
from ._job_options import JOB_CHECKS, JobOptions, expand_backoff
from ._json import to_json
from ._outgoing import PUBLISH_CHECKS
from ._publishing import request_fields
from ._requests import Requests
from ._time import Duration, optional_time, to_epoch_ms, to_ms


class ScheduleOptions(JobOptions, total=False):
    #: Five fields, six with the seconds first, a name such as `@daily`, or an interval: `@every 1h30m`.
    cron: str | None
    #: The IANA time zone of `cron`. Default: `UTC`.
    time_zone: str | None
    #: An interval instead of `cron`, counted from `start_at`, or else from when it was first set.
    every: Duration | None
    start_at: datetime | None
    end_at: datetime | None
    #: The maximum number of ticks since the schedule was created.
    limit: int | None
    #: What is published for the ticks of an outage. Default: `one`. `none` drops only the ticks that are a
    #: minute or more late, so after a short outage it publishes more messages than `one`.
    missed: Literal["one", "all", "none"] | None
    #: With `skip`, a tick is dropped while `group` has not finished the previous one.
    overlap: Literal["allow", "skip"] | None
    group: str | None
    #: A tick's job is dead-lettered instead of started this long after the tick.
    expires_in: Duration | None
    key: str | bytes | UUID | None
    headers: Mapping[str, str] | None
    #: The ticks have a null value. `value` must be empty.
    tombstone: bool | None


@dataclass(frozen=True, slots=True)
class Schedule:
    state: Literal["active", "paused", "finished"]
    #: `None` unless the schedule is active.
    next_run_at: datetime | None
    #: False if the call had no effect.
    changed: bool
    #: Only at feature level 11, which accepts an ambiguous `cron` or `time_zone`: what to write instead.
    warnings: tuple[str, ...] = ()


class ScheduleEditor:
    def __init__(self, requests: Requests, topic: str, schedule_id: str | UUID) -> None:
        self._requests = requests
        self._id = checks.schedule_id(schedule_id, "schedule_id")
        self._path = f"/topics/{checks.resource_name(topic, 'topic')}/schedules/{quote(self._id, safe='')}"

    def set(self, value: str | bytes, options: ScheduleOptions) -> Schedule:
        checked = expand_backoff(checks.check_options(options, _CHECKS))
        if checked.keys().isdisjoint({"cron", "every"}):
            raise ValueError("Pass either cron or every")
        response = self._requests.send("PUT", self._path, to_json(request_fields(value, checked)))
        schedule = _schedule_of(response)
        for warning in schedule.warnings:
            log.warning("Schedule %r: %s", self._id, warning)
        return schedule

    def switch(self, action: Literal["pause", "resume"]) -> Schedule:
        return _schedule_of(self._requests.send("POST", f"{self._path}/{action}", b"{}"))

    def delete(self) -> bool:
        try:
            return bool(self._requests.send("DELETE", self._path)["deleted"])
        except SluiceError as error:
            if error.code != "TOPIC_NOT_FOUND":
                raise
            return False


def _schedule_of(response: Mapping[str, Any]) -> Schedule:
    state = response["state"]
    next_run_at = optional_time(response["deliver_at"] if state == "active" else None)
    return Schedule(state, next_run_at, response["changed"], tuple(response.get("warnings", ())))


_CHECKS: Mapping[str, checks.Check] = {
    "cron": checks.text,
    "time_zone": checks.text,
    "every": lambda value, name: to_ms(value, name, 0.1),
    "start_at": to_epoch_ms,
    "end_at": to_epoch_ms,
    "limit": checks.integer(1, checks.INTEGER_MAX),
    "missed": checks.one_of("one", "all", "none"),
    "overlap": checks.one_of("allow", "skip"),
    "group": checks.resource_name,
    "tombstone": checks.instance_of(bool),
    **{name: PUBLISH_CHECKS[name] for name in ("expires_in", "key", "headers")},
    **JOB_CHECKS,
}
