"""The Python client of the Sluice message broker."""

from ._client import Sluice
from ._errors import HandlerTimeout, PartialPublishError, SluiceError, UnrecoverableError
from ._filter import FieldFilter, Filter
from ._job import Job, JobData, JobError, JobStatus
from ._message import Message
from ._outgoing import OutgoingMessage, PublishOptions
from ._receipt import Receipt
from ._schedule_list import ScheduleInfo
from ._schedules import Schedule, ScheduleOptions
from ._topics import TopicOptions
from ._work_options import WorkOptions

__all__ = [
    "FieldFilter",
    "Filter",
    "HandlerTimeout",
    "Job",
    "JobData",
    "JobError",
    "JobStatus",
    "Message",
    "OutgoingMessage",
    "PartialPublishError",
    "PublishOptions",
    "Receipt",
    "Schedule",
    "ScheduleInfo",
    "ScheduleOptions",
    "Sluice",
    "SluiceError",
    "TopicOptions",
    "UnrecoverableError",
    "WorkOptions",
]
