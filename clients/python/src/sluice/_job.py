from __future__ import annotations

import asyncio
import dataclasses
import functools
import inspect
import math
import re
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from typing import Any, Literal
from urllib.parse import quote, urlencode

from . import _checks as checks
from ._clock import monotonic
from ._content import Content
from ._errors import SluiceError, log
from ._interrupt import Interrupt
from ._json import to_json
from ._message import Message, is_running
from ._receipt import Receipt
from ._requests import Requests
from ._time import Duration, optional_time, to_epoch_ms, to_ms, to_seconds
from ._work_options import DEFAULT_GROUP

_LONG_POLL_SECONDS = 20
#: The pause between requests for a job that cannot be found yet.
_POLL_SECONDS = 0.1
#: The pause between requests while all threads for long polls are in use.
_CROWDED_POLL_SECONDS = 1
_OUTBOX_ID = re.compile(r"ticket:[0-9a-f-]{36}:")
_POSITION_ID = re.compile(r"(?:([\w.-]{1,200})\.)?[1-9]\d{0,8}:\d{1,15}:-?\d{1,16}", re.ASCII)
_KEYED_ID = re.compile(r"key:(.+)|ticket:(?:[\da-f-]{36}|\d{1,15}\.\d{1,15}):(.*)", re.ASCII | re.DOTALL)
_check_label = checks.short_text(200)
#: The first wait of a handler for its own job takes it and never releases it, so that a process warns once.
_own_result_warning = threading.Lock()


@dataclasses.dataclass(frozen=True, slots=True)
class JobStatus:
    id: str
    state: Literal[
        "delayed",
        "waiting",
        "active",
        "retrying",
        "cancelling",
        "completed",
        "failed",
        "cancelled",
        "unknown",
    ]
    attempts: int
    progress: Any
    result: Any
    #: Why the result of a completed job was not stored.
    result_error: str | None
    #: The error of the latest failed attempt.
    error: str | None
    stack: str | None
    worker: str | None
    published_at: datetime | None
    started_at: datetime | None
    finished_at: datetime | None
    retry_at: datetime | None
    deliver_at: datetime | None
    #: Only from `cancel` of a delayed job: the other groups that have lost it.
    other_groups: tuple[str, ...] = ()
    #: The deadline for starting the job. A manual retry ignores it.
    expires_at: datetime | None = None
    #: The error of the latest failed attempt, if the job has expired since. `error` is then "expired".
    last_error: str | None = None
    #: The job id that `publish` returned. It differs from `id` once a delayed or outbox job is in the topic.
    receipt_id: str = ""
    priority: int = 0
    #: `None` unless the job was published with its own limit.
    max_deliveries: int | None = None
    #: The expired leases that have used no attempt, because of `max_stalls`. 0 once the job has finished.
    stalls: int = 0


#: The default of each field of a status. Except for `id`, a field has the same name in the API.
_DEFAULTS = {
    field.name: None if field.default is dataclasses.MISSING else field.default
    for field in dataclasses.fields(JobStatus)
}
_TIMES = [field.name for field in dataclasses.fields(JobStatus) if field.type == "datetime | None"]


class JobData(Content):
    """The value, key and headers of a job, as its handler receives them. `Job.data` returns it."""

    __slots__ = ("_job_id",)

    def __init__(self, fields: Mapping[str, Any], job_id: str) -> None:
        self._fields = fields
        self._job_id = job_id

    def __repr__(self) -> str:
        return f"JobData(job_id={self.job_id!r}, key={self.key!r})"

    @property
    def job_id(self) -> str:
        """The id by which the job was read."""
        return self._job_id


class JobError(SluiceError):
    """A job has no result: JOB_FAILED, JOB_CANCELLED, JOB_UNKNOWN, JOB_TIMEOUT or INVALID_RESULT."""

    def __init__(self, code: str, message: str, status: JobStatus | None = None) -> None:
        super().__init__(code, message)
        self.status = status


class Job:
    """One message as seen by one consumer group. `Sluice.job` returns it."""

    def __init__(self, requests: Requests, *, topic: str, group: str, id: str) -> None:
        self.topic = topic
        self.group = group
        self.id = id
        self._requests = requests
        #: The received message by which the job was named, if it belongs to the same group.
        self._message: Message | None = None

    def __repr__(self) -> str:
        return f"Job(id={self.id!r}, topic={self.topic!r}, group={self.group!r})"

    def status(self) -> JobStatus:
        """Raises GROUP_NOT_FOUND until the group's first worker has started."""
        return _status_of(self._get(self.id))

    def data(self) -> JobData:
        """Reads the job's message, in any state. Raises JOB_DATA_NOT_FOUND if it is not stored."""
        return self._read_data()

    def result(
        self, timeout: Duration | None = None, *, on_progress: Callable[[Any], object] | None = None
    ) -> Any:
        """
        Waits until the job has completed, and returns its result, or else raises a `JobError`.

        The job continues after a timeout. Without one, only the wait for an unavailable cluster, a missing
        group or the outbox is limited, by the client's timeout. `on_progress` can miss values.
        """
        wait = _ResultWait(self.id, timeout, self._requests.timeout, on_progress)
        while True:
            try:
                status = wait.record(self._await(wait.job["job_id"], wait.job.get("version"), wait.deadline))
            except SluiceError as error:
                if not wait.may_retry(error):
                    raise
                time.sleep(_POLL_SECONDS)
                continue
            self._warn_if_own()
            wait.report_progress(status)
            if wait.has_result(status):
                return status.result

    async def status_async(self) -> JobStatus:
        """Like `status`, for asyncio."""
        get = functools.partial(self._get, self.id, None, math.inf)
        return _status_of(await self._requests.read_threads.run(get, self._requests.timeout))

    async def data_async(self) -> JobData:
        """Like `data`, for asyncio."""
        return await self._requests.read_threads.run(self._read_data, self._requests.timeout)

    async def result_async(
        self, timeout: Duration | None = None, *, on_progress: Callable[[Any], object] | None = None
    ) -> Any:
        """Like `result`. Cancelling it ends only the wait. `on_progress` can be an `async def`."""
        wait = _ResultWait(self.id, timeout, self._requests.timeout, on_progress)
        while True:
            try:
                status = wait.record(await self._poll(wait))
            except SluiceError as error:
                if not wait.may_retry(error):
                    raise
                await asyncio.sleep(_POLL_SECONDS)
                continue
            self._warn_if_own()
            if inspect.isawaitable(reported := wait.report_progress(status)):
                await reported
            if wait.has_result(status):
                return status.result

    def cancel(self, *, for_all_groups: bool = False) -> JobStatus:
        """
        Cancels the job, unless it has finished. An active job is `cancelling`, and can still complete.

        The other groups still receive a delayed job, unless `for_all_groups` is true.
        """
        _check_for_all_groups(for_all_groups)
        job_id = self._await_relay() if _OUTBOX_ID.match(self.id) else self._permanent_id()
        status = _status_of(self._post(job_id, "cancel", {"for_all_groups": for_all_groups})["job"])
        if status.state == "unknown":
            raise _unknown(status)
        return status

    def retry(self) -> bool:
        """Ends a job's backoff, or redelivers a failed job. Returns false if it is in another state."""
        # After a lost response, the job may have run and failed again.
        return bool(self._post(self._permanent_id(), "retry", {}, is_repeatable=False)["retried"])

    def discard(self, *, states: Sequence[Literal["completed", "failed"]] = ("failed",)) -> bool:
        """
        Deletes a failed job and its dead letter. Returns false if it is in another state.

        With `states`, it can also delete a completed job and its result.
        """
        if isinstance(states, str):
            raise TypeError(f"states must be a list of job states, not {states!r}")
        # After a lost response, a repeated request would return false.
        response = self._post(self._permanent_id(), "discard", {"states": list(states)}, is_repeatable=False)
        return bool(response["discarded"])

    def promote(self, *, for_all_groups: bool | None = None) -> JobStatus:
        """
        Makes a delayed job due now. It keeps its id. Raises JOB_NOT_DELAYED.

        In a topic with several groups, it needs `for_all_groups=True`, and otherwise raises JOB_SHARED.
        """
        return self._move("promote", {}, for_all_groups=for_all_groups)

    def reschedule(
        self,
        *,
        delay: Duration | None = None,
        deliver_at: datetime | None = None,
        for_all_groups: bool | None = None,
    ) -> JobStatus:
        """Like `promote`, for any earlier or later due time."""
        if delay is not None and deliver_at is None:
            due = {"delay_ms": to_ms(delay, "delay")}
        elif deliver_at is not None and delay is None:
            due = {"deliver_at": to_epoch_ms(deliver_at, "deliver_at")}
        else:
            raise ValueError("Pass either delay or deliver_at")
        return self._move("reschedule", due, for_all_groups=for_all_groups)

    def _warn_if_own(self) -> None:
        if self._message is None or not is_running(self._message):
            return
        if _own_result_warning.acquire(blocking=False):
            log.warning(
                "The handler of job %s in the group %s waits for the result of that job, which cannot finish "
                "before the handler does. To wait for another group's job, use job(message, group=...). "
                "To act on this job's result, use on_completed.",
                self.id,
                self.group,
            )

    async def _poll(self, wait: _ResultWait) -> Mapping[str, Any]:
        requests = self._requests
        version = wait.job.get("version")
        if version is not None and requests.long_poll_threads.is_full:
            # In a queue, a finished job would wait for the long polls of unfinished ones.
            await asyncio.sleep(min(_CROWDED_POLL_SECONDS, wait.deadline - monotonic()))
            version = None
        threads = requests.read_threads if version is None else requests.long_poll_threads
        get = functools.partial(self._await, wait.job["job_id"], version, wait.deadline)
        return await threads.run(get, requests.timeout)

    def _read_data(self, interrupt: Interrupt | None = None) -> JobData:
        path = f"{self._path(self.id)}/data?{urlencode({'group': self.group})}"
        return JobData(self._requests.send("GET", path, interrupt=interrupt), self.id)

    def _move(self, command: str, due: Mapping[str, int], *, for_all_groups: bool | None) -> JobStatus:
        fields: dict[str, object] = {**due}
        if for_all_groups is not None:
            _check_for_all_groups(for_all_groups)
            fields["for_all_groups"] = for_all_groups
        job_id = self._await_relay() if _OUTBOX_ID.match(self.id) else self.id
        try:
            # A repeated request could undo a later move.
            response = self._post(job_id, command, fields, is_repeatable=False)
        except SluiceError as error:
            # 0.10.0 lacks the field, and always moves for every group. Remove this after 0.11.0.
            if not for_all_groups or 'unknown field "for_all_groups"' not in error.message:
                raise
            response = self._post(job_id, command, due, is_repeatable=False)
        return _status_of(response["job"])

    def _permanent_id(self) -> str:
        """A command never names a dedup key, which can pass to another job before a retry."""
        if not self.id.startswith("key:"):
            return self.id
        status = self.status()
        if status.state == "unknown" or status.id.startswith("key:"):
            raise _unknown(status)
        return status.id

    def _await_relay(self) -> str:
        deadline = monotonic() + self._requests.timeout
        while True:
            try:
                status = self.status()
                if status.state == "unknown" and status.id == self.id:
                    raise _unknown(status)
                return status.id
            except SluiceError as error:
                if error.code not in ("JOB_UNKNOWN", "TOPIC_NOT_FOUND") or monotonic() >= deadline:
                    raise
            time.sleep(_POLL_SECONDS)

    def _await(
        self, job_id: str, version: str | None, deadline: float, interrupt: Interrupt | None = None
    ) -> Mapping[str, Any]:
        """Like `_get`, but a job that its ack has just discarded is `completed`."""
        job = self._get(job_id, version, deadline, interrupt)
        if job["state"] == "unknown" and version is None:
            # Only a request that may wait receives the result of such a job.
            path = f"{self._path(job_id)}?{urlencode({'group': self.group, 'wait_ms': 1})}"
            job = self._requests.send("GET", path, interrupt=interrupt)["job"]
        return {**job, "state": "completed"} if job.get("was_completed") else job

    def _get(
        self,
        job_id: str,
        version: str | None = None,
        deadline: float = math.inf,
        interrupt: Interrupt | None = None,
    ) -> Mapping[str, Any]:
        """With a `version`, waits for a change."""
        timeout = max(min(deadline - monotonic(), self._requests.timeout), 0)
        wait = 0 if version is None else min(timeout, _LONG_POLL_SECONDS)
        query = {"group": self.group}
        if version is not None:
            query |= {"version": version, "wait_ms": str(math.ceil(wait * 1000))}
        path = f"{self._path(job_id)}?{urlencode(query)}"
        response = self._requests.send("GET", path, timeout=timeout, wait=wait, interrupt=interrupt)
        job: Mapping[str, Any] = response["job"]
        return job

    def _post(
        self, job_id: str, command: str, fields: Mapping[str, object], *, is_repeatable: bool = True
    ) -> Mapping[str, Any]:
        path = f"{self._path(job_id)}/{command}"
        body = to_json({"group": self.group, **fields})
        return self._requests.send("POST", path, body, is_repeatable=is_repeatable)

    def _path(self, job_id: str) -> str:
        return f"/topics/{self.topic}/jobs/{quote(job_id, safe='')}"


def _check_for_all_groups(value: object) -> None:
    if not isinstance(value, bool):
        raise TypeError(f"for_all_groups must be True or False, not {value!r}")


class _ResultWait:
    """The state of one call of `result` or `result_async`."""

    def __init__(
        self,
        job_id: str,
        timeout: Duration | None,
        outage_seconds: float,
        on_progress: Callable[[Any], object] | None,
    ) -> None:
        if on_progress is not None and not callable(on_progress):
            raise TypeError(f"on_progress must be a function, not {on_progress!r}")
        self._seen_at = monotonic()
        self._outage_seconds = outage_seconds
        self._on_progress = on_progress
        self._progress: object = None
        self.deadline = math.inf if timeout is None else self._seen_at + to_seconds(timeout, "timeout")
        #: The newest response. Its permanent id replaces a dedup key, which can pass to another job.
        self.job: Mapping[str, Any] = {"job_id": job_id}

    def record(self, job: Mapping[str, Any]) -> JobStatus:
        self.job = job
        status = _status_of(job)
        if status.state == "unknown":
            raise _unknown(status)
        return status

    def may_retry(self, error: SluiceError) -> bool:
        limit = self._seen_at + self._outage_seconds if self.deadline == math.inf else self.deadline
        return _may_pass(error, self.job) and monotonic() < limit

    def report_progress(self, status: JobStatus) -> object:
        previous, self._progress = self._progress, status.progress
        if self._on_progress is None or status.progress in (None, previous):
            return None
        return self._on_progress(status.progress)

    def has_result(self, status: JobStatus) -> bool:
        """Raises a `JobError` if the wait ends without one."""
        _raise_for(status)
        self._seen_at = monotonic()
        if status.state != "completed" and self._seen_at >= self.deadline:
            text = f"Job {status.id} is still {status.state}. It has not been cancelled."
            raise JobError("JOB_TIMEOUT", text, status)
        return status.state == "completed"


def read_status(job: Job, interrupt: Interrupt) -> JobStatus:
    """Like `Job.status`, but another thread can end the request."""
    return _status_of(job._get(job.id, interrupt=interrupt))


def locate_job(requests: Requests, reference: object, topic: str | None, group: str | None) -> Job:
    topics = {topic}
    message = reference if isinstance(reference, Message) else None
    if isinstance(reference, Receipt | Message):
        topics.add(reference.topic)
        group = reference.group if group is None else group
        reference = reference.job_id
    if not isinstance(reference, str):
        raise TypeError(f"job() takes a Receipt, a Message or a job id, not {reference!r}")
    if position := _POSITION_ID.fullmatch(reference):
        topics.add(position[1])
    elif keyed := _KEYED_ID.fullmatch(reference):
        if label := keyed[1] or keyed[2]:
            _check_label(label, "the dedup key or schedule id in a job id")
    else:
        raise ValueError(
            f"{reference!r} is not a job id, such as 'orders.1:7:1772271000000' or 'key:order-7'"
        )
    topics.discard(None)
    if len(topics) != 1:
        problem = "belongs to another topic" if topics else "names no topic, so pass one"
        raise ValueError(f"The job id {reference!r} {problem}")
    job = Job(
        requests,
        topic=checks.resource_name(topics.pop(), "topic"),
        group=checks.resource_name(DEFAULT_GROUP if group is None else group, "group"),
        id=reference,
    )
    if message is not None and message.group == job.group:
        job._message = message
    return job


def _status_of(job: Mapping[str, Any]) -> JobStatus:
    fields: dict[str, Any] = {name: job.get(name, default) for name, default in _DEFAULTS.items()}
    fields |= {name: optional_time(fields[name]) for name in _TIMES}
    fields["id"] = job["job_id"]
    fields["receipt_id"] = job.get("receipt_id", job["job_id"])
    fields["other_groups"] = tuple(fields["other_groups"])
    return JobStatus(**fields)


def _raise_for(status: JobStatus) -> None:
    if status.state == "failed":
        cause = f", after the error: {status.last_error}" if status.last_error else ""
        text = f"Job {status.id} failed: {status.error or 'its lease expired'}{cause}"
        raise JobError("JOB_FAILED", text, status)
    if status.state == "cancelled":
        raise JobError("JOB_CANCELLED", f"Job {status.id} was cancelled.", status)
    if status.result_error is not None:
        text = f"Job {status.id} completed, but has no valid result: {status.result_error}"
        raise JobError("INVALID_RESULT", text, status)


def _unknown(status: JobStatus) -> JobError:
    text = f"Job {status.id} is not in the topic, its group skipped it, or its outcome is no longer stored."
    return JobError("JOB_UNKNOWN", text, status)


def _may_pass(error: SluiceError, job: Mapping[str, Any]) -> bool:
    """The first worker creates the group, and a relay may still have to publish the message."""
    if error.code in ("JOB_UNKNOWN", "TOPIC_NOT_FOUND"):
        return bool(job["job_id"].startswith("key:") or _OUTBOX_ID.match(job["job_id"]))
    return error.retriable or (error.code == "GROUP_NOT_FOUND" and "state" not in job)
