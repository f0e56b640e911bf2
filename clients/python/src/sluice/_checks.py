"""Checks of arguments. Each returns the valid value, or raises a `TypeError` or a `ValueError`."""

from __future__ import annotations

import difflib
import math
import re
from collections.abc import Callable, Mapping
from typing import Any
from uuid import UUID

#: Takes a value and its name.
Check = Callable[[object, str], Any]

#: The largest integer that the cluster reads exactly.
INTEGER_MAX = 2**53 - 1

_NAME = re.compile(r"(?!\.\.?\Z)[A-Za-z0-9._-]{1,200}")
#: What other job queues call our options, in lower case and without underscores.
_OTHER_NAMES = {
    "delay": ("countdown", "delayseconds", "startafter"),
    "deliver_at": ("eta", "runat", "notbefore", "scheduledat"),
    "expires_in": ("ttl", "expires", "expiration", "timetolive"),
    "dedup_key": ("jobid", "taskid", "singletonkey", "messagededuplicationid"),
    "key": ("messagegroupid", "routingkey", "partitionkey"),
}
#: What other job queues call our retry options, in the same spelling.
_RETRY_OPTIONS = {
    "max_deliveries": re.compile(
        "(max|num)?(attempts|tries|retries|retry)|retry(limit|count|policy)|maxdeliver(ies)?|deliveriesmax"
    ),
    "backoff": re.compile("backoff.*|retry(delay.*|backoff.*|jitter|intervals?)"),
}


def check_options(options: Mapping[str, object], checks: Mapping[str, Check]) -> dict[str, Any]:
    """Rejects unknown options, and omits those that are `None`."""
    for option in options:
        if option not in checks:
            raise TypeError(f"There is no option {option!r}. {_advice(option, checks)}")
    return {option: checks[option](value, option) for option, value in options.items() if value is not None}


def _advice(option: str, checks: Mapping[str, Check]) -> str:
    plain = option.replace("_", "").lower()
    retry = next((own for own, others in _RETRY_OPTIONS.items() if others.fullmatch(plain)), None)
    if retry is not None and retry not in checks:
        return f"Retries are a setting of a consumer group or a job. Pass {retry!r} to work() or publish()."
    if retry == "max_deliveries":
        return "Use 'max_deliveries', which includes the first attempt."
    meant = [own for own, others in _OTHER_NAMES.items() if own in checks and plain in others]
    similar = meant or difflib.get_close_matches(option, checks, n=1)
    return f"Did you mean {similar[0]!r}?" if similar else f"The options are {', '.join(checks)}."


def text(value: object, name: str) -> str:
    if not isinstance(value, str):
        raise TypeError(f"{name} must be a str, not {type(value).__name__}")
    if not value.isascii():
        try:
            value.encode()
        except UnicodeEncodeError:
            raise ValueError(f"{name} contains a lone surrogate, which is not valid Unicode") from None
    # A subclass, such as an enum, may format itself as something other than its content.
    return str.__str__(value)


def or_uuid(check: Check) -> Check:
    return lambda value, name: check(str(value) if isinstance(value, UUID) else value, name)


def short_text(length_max: int) -> Callable[[object, str], str]:
    def check(value: object, name: str) -> str:
        checked = text(value, name)
        # The cluster counts UTF-16 code units.
        length = len(checked.encode("utf-16-le")) // 2
        if not 1 <= length <= length_max:
            raise ValueError(f"{name} must have 1 to {length_max} characters, not {length}")
        return checked

    return check


def resource_name(value: object, name: str) -> str:
    checked = text(value, name)
    if not _NAME.fullmatch(checked):
        raise ValueError(f"{name} must be 1 to 200 letters, digits, dots, underscores or hyphens: {value!r}")
    return checked


def schedule_id(value: object, name: str) -> str:
    checked: str = or_uuid(short_text(200))(value, name)
    if checked in (".", ".."):
        raise ValueError(f"{name} cannot be {value!r}")
    return checked


def integer(low: int, high: int) -> Callable[[object, str], int]:
    def check(value: object, name: str) -> int:
        if isinstance(value, bool) or not isinstance(value, int):
            raise TypeError(f"{name} must be an int, not {value!r}")
        if not low <= value <= high:
            raise ValueError(f"{name} must be from {low} to {high}, not {value}")
        return value

    return check


def rate(value: object, name: str) -> float:
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise TypeError(f"{name} must be a number of messages per second, not {value!r}")
    if not 0 <= value < math.inf:
        raise ValueError(f"{name} must be finite and not negative, not {value}")
    return value


def one_of(*choices: str) -> Check:
    def check(value: object, name: str) -> object:
        if value not in choices:
            raise ValueError(f"{name} must be one of {', '.join(map(repr, choices))}, not {value!r}")
        return value

    return check


def instance_of(kind: type) -> Check:
    def check(value: object, name: str) -> object:
        if not isinstance(value, kind):
            expected = f"{kind.__module__}.{kind.__name__}".removeprefix("builtins.")
            raise TypeError(f"{name} must be of type {expected}, not {value!r}")
        return value

    return check
