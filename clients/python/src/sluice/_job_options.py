"""The options that a publisher chooses for one job. Those for retries are also settings of a group."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any, Literal, TypedDict

from . import _checks as checks
from ._time import DAY, Duration, to_ms


class JobOptions(TypedDict, total=False):
    #: A signed 32-bit integer. In a group with `order="any"`, a higher priority runs first. Default 0.
    priority: int | None
    #: The job's number of attempts, 1 to 100. Like the retry options, it overrides every group's setting.
    max_deliveries: int | None
    #: Shorthand for this `retry_delay` with exponential backoff and jitter.
    backoff: Duration | None
    #: The delay before a failed attempt is retried.
    retry_delay: Duration | None
    #: `exponential` doubles the delay after each attempt.
    retry_backoff: Literal["fixed", "exponential"] | None
    #: The maximum retry delay with exponential backoff.
    retry_delay_max: Duration | None
    #: Shortens each retry delay by a random amount of up to half.
    retry_jitter: bool | None


#: Their fields in the API end with `_ms`.
RETRY_DURATIONS = ("retry_delay", "retry_delay_max")
RETRY_CHECKS: Mapping[str, checks.Check] = {
    **dict.fromkeys(("backoff", *RETRY_DURATIONS), partial(to_ms, high=DAY)),
    "retry_backoff": checks.one_of("fixed", "exponential"),
    "retry_jitter": checks.instance_of(bool),
}
JOB_CHECKS: Mapping[str, checks.Check] = {
    "priority": checks.integer(-(2**31), 2**31 - 1),
    "max_deliveries": checks.integer(1, 100),
    **RETRY_CHECKS,
}


def expand_backoff(checked: dict[str, Any]) -> dict[str, Any]:
    """Replaces the shorthand `backoff` with the options that it stands for."""
    if "backoff" not in checked:
        return checked
    if "retry_delay" in checked:
        raise ValueError("Pass either backoff or retry_delay")
    delay = checked["retry_delay"] = checked.pop("backoff")
    return {"retry_backoff": "exponential", "retry_jitter": True, **checked} if delay > 0 else checked
