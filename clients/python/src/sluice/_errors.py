from __future__ import annotations

import functools
import logging
from collections.abc import Mapping, Sequence
from typing import Any, Literal

from ._receipt import Receipt

#: Receives the failures that have no caller to be raised to.
log = logging.getLogger("sluice")


class SluiceError(Exception):
    """A failed operation. Branch on `code`, because the message can change."""

    def __init__(
        self,
        code: str,
        message: str,
        *,
        retriable: bool = False,
        outcome: Literal["no", "unknown"] = "no",
        response: Mapping[str, Any] | None = None,
        retry_after: float = 0,
    ) -> None:
        super().__init__(code, message)
        self.code = code
        self.message = message
        #: Whether the request may succeed later. If that was safe, it was retried until the timeout.
        self.retriable = retriable
        #: `no`: nothing was changed. `unknown`: the request may have taken effect.
        self.outcome = outcome
        #: The body of the cluster's response. Empty if there was none.
        self.response: Mapping[str, Any] = response or {}
        #: The `Retry-After` header, in seconds.
        self.retry_after = retry_after

    def __str__(self) -> str:
        return f"{self.code}: {self.message}"


class PartialPublishError(SluiceError):
    """`publish_all` failed after it had stored some messages."""

    #: The receipts of the first messages. Some of the later messages may be stored too.
    receipts: Sequence[Receipt] = ()


class UnrecoverableError(Exception):
    """Raise this in a handler to dead-letter the message without further attempts."""


class HandlerTimeout(KeyboardInterrupt):
    """
    The worker command raises this in a handler at its time limit, so that it can clean up.

    `except Exception` does not swallow it, and libraries such as psycopg treat it like Ctrl-C.
    """


def extend_error(error: Exception, other: Exception) -> None:
    """Adds the type and the attributes of `other` to `error`, so that a handler for either catches it."""
    bases: tuple[type, type] = type(other), type(error)
    error.__class__ = _subclass_of(*bases)
    vars(error).update(vars(other))
    vars(error).setdefault("_pickled_as", (type(other), other.args))


@functools.cache
def _subclass_of(added: type, original: type) -> type[Exception]:
    # Pickle cannot import this class.
    members = {"__module__": added.__module__, "__reduce__": lambda error: error._pickled_as}
    return type(added.__name__, (added, original), members)


def log_warnings(response: Mapping[str, Any]) -> None:
    """Logs each warning in a response of the cluster."""
    for warning in response.get("warnings", ()):
        log.warning("%s: %s", warning["code"], warning["message"])
