from __future__ import annotations

import traceback
from dataclasses import dataclass
from typing import Literal, NamedTuple

from ._encoding import Encoding
from ._errors import UnrecoverableError

#: The cluster stores no more than this.
_ERROR_LENGTH_MAX = 200
_STACK_LENGTH_MAX = 4000
_RESULT_BYTES_MAX = 64 * 1024


class Settlement(NamedTuple):
    """An ack, nack, release or stall, with the fields of its request. Equal ones share a request."""

    action: Literal["ack", "nack", "release", "extend"]
    delay_ms: int | None = None
    error: str | None = None
    stack: str | None = None
    dead_letter: bool | None = None
    lease_ms: int | None = None
    #: Not sent. With `max_stalls`, such a nack becomes a stall.
    is_crash: bool = False
    discard: bool | None = None

    @property
    def is_bare_nack(self) -> bool:
        return self.action == "nack" and self.error is None

    @property
    def report(self) -> str:
        """The error with its stack, for the log."""
        return f"{self.error}\n{self.stack or ''}".rstrip()


ACK = Settlement("ack")
DISCARD = Settlement("ack", discard=True)
RELEASE = Settlement("release")
#: Shortens the lease to its minimum, because only an expiry uses a stall.
STALL = Settlement("extend", lease_ms=1000)


@dataclass(frozen=True, slots=True)
class Result:
    """A job's result as JSON, or why it cannot be stored. With neither, only the outcome is stored."""

    json: bytes | None = None
    problem: str | None = None

    @classmethod
    def of(cls, value: object, encoding: Encoding) -> Result:
        return cls(encoding.to_json(value, "the result", _RESULT_BYTES_MAX))

    @classmethod
    def invalid(cls, error: BaseException | str) -> Result:
        return cls(problem=_summary(error))


def nack_for(error: BaseException | str | None, delay_ms: int | None = None) -> Settlement:
    if not isinstance(error, BaseException):
        return Settlement("nack", delay_ms, _summary(error) if error else None)
    # A Python traceback ends with its most useful lines.
    stack = _well_formed("".join(traceback.format_exception(error)))[-_STACK_LENGTH_MAX:]
    if isinstance(error, UnrecoverableError):
        return Settlement("nack", None, _summary(error), stack, dead_letter=True)
    return Settlement("nack", delay_ms, _summary(error), stack)


def crash_nack(ending: str) -> Settlement:
    return Settlement("nack", error=_summary(f"The process {ending}."), is_crash=True)


def timeout_nack(seconds: float | None, stack: str) -> Settlement:
    """`stack` shows where the handler was at that time."""
    error = f"The handler was still running after {seconds} s."
    return Settlement("nack", None, error, _well_formed(stack)[-_STACK_LENGTH_MAX:] or None)


def _summary(error: BaseException | str) -> str:
    if isinstance(error, BaseException):
        name = type(error).__name__
        try:
            error = f"{name}: {error}".removesuffix(": ")
        except Exception:
            error = name
    return _well_formed(error)[:_ERROR_LENGTH_MAX]


def _well_formed(text: str) -> str:
    """Escapes lone surrogates, which the cluster rejects."""
    return text.encode(errors="backslashreplace").decode()
