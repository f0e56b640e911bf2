from __future__ import annotations

import itertools
import random
import secrets
import time
from collections.abc import Callable, Sequence
from typing import Any, ClassVar

from ._access_key import AccessKey
from ._clock import monotonic
from ._encoding import Encoding
from ._endpoint import Attempt, Endpoint
from ._errors import SluiceError, log
from ._interrupt import Interrupt
from ._request_threads import RequestThreads

#: Exceeds the load balancer's timeout of 15 s, so that its error arrives first.
_RESPONSE_SECONDS_MAX = 30
#: An attempt near its deadline still gets this long, unless the client's timeout is shorter.
_RESPONSE_SECONDS_MIN = 5
_FAILURES_BEFORE_WARNING = 5
#: About half a minute.
_FAILURES_BETWEEN_WARNINGS = 20
_FAILOVER_CODES = frozenset(
    {
        "MANAGER_UNAVAILABLE",
        "NO_QUORUM",
        "NOT_READY",
        "NOT_SLUICE",
        "OVERLOADED",
        "SHUTTING_DOWN",
        "TIMEOUT",
        "UNREACHABLE",
    }
)

# The application can seed the `random` module, and a forked process inherits its state.
_jitter = random.SystemRandom()


def new_idempotency_key() -> str:
    return secrets.token_hex(16)


class Requests:
    """Sends requests with retries and failover. Any thread can use it, also after a fork."""

    #: While a test sets this, it receives the requests of every client, without their keys.
    redirect: ClassVar[Endpoint | None] = None

    def __init__(
        self,
        endpoints: Sequence[Endpoint],
        key: AccessKey,
        timeout: float,
        startup: float,
        encoding: Encoding,
    ) -> None:
        #: For the application's values within request bodies.
        self.encoding = encoding
        self.timeout = timeout
        self.registration_timeout = max(timeout, startup)
        #: Separate, so that waiting for results cannot delay a publish.
        self.write_threads = RequestThreads()
        self.read_threads = RequestThreads()
        self.long_poll_threads = RequestThreads()
        #: Limits the retries until the cluster has responded once.
        self._startup = startup
        self._endpoints = endpoints
        self._key = key
        self._current = 0
        self._was_reached = False

    def send(
        self,
        method: str,
        path: str,
        body: bytes | None = None,
        *,
        timeout: float | None = None,
        wait: float = 0,
        is_repeatable: bool = True,
        idempotency_key: str | None = None,
        interrupt: Interrupt | None = None,
        on_retry: Callable[[SluiceError], None] | None = None,
    ) -> dict[str, Any]:
        """
        Returns the body of the first successful response.

        `timeout` limits the retries, and `wait` is the duration of a long poll. Unless the request
        `is_repeatable`, it is not retried once it may have taken effect. `on_retry` is called after the
        backoff, with the error of the previous attempt.
        """
        started_at = monotonic()
        deadline = started_at + (self.timeout if timeout is None else timeout)
        headers = {} if body is None else {"Content-Type": "application/json"}
        if is_repeatable and method != "GET":
            headers["Idempotency-Key"] = idempotency_key or new_idempotency_key()
        is_in_doubt = has_new_key = False
        for attempts in itertools.count(1):
            index = self._current
            seconds = max(deadline - monotonic(), min(self.timeout, _RESPONSE_SECONDS_MIN))
            seconds = min(seconds, _RESPONSE_SECONDS_MAX) + wait
            try:
                if Requests.redirect is None and (authorization := self._key.header()):
                    headers["Authorization"] = authorization
                attempt = Attempt(method, path, body, headers, seconds, is_repeatable, interrupt)
                response = (Requests.redirect or self._endpoints[index]).send(attempt)
            except SluiceError as error:
                is_in_doubt |= error.outcome == "unknown"
                if is_in_doubt:
                    error.outcome = "unknown"
                self._note_failure(index, error)
                # Another address may have a trusted certificate.
                may_retry = error.retriable or (
                    error.code == "UNREACHABLE" and attempts < len(self._endpoints)
                )
                if error.code == "UNAUTHENTICATED":
                    may_retry = self._key.discard() and not has_new_key
                has_new_key = error.code == "UNAUTHENTICATED"
                pause = error.retry_after + min(0.05 * 2 ** min(attempts, 6), 2) * _jitter.uniform(0.5, 1)
                limit = deadline if self._was_reached else min(deadline, started_at + self._startup)
                remaining = limit - monotonic()
                if interrupt is not None and remaining > error.retry_after:
                    # A worker waits for its whole timeout.
                    pause = min(pause, remaining)
                if not may_retry or pause > remaining or (is_in_doubt and not is_repeatable):
                    raise
                is_due = attempts % _FAILURES_BETWEEN_WARNINGS == _FAILURES_BEFORE_WARNING
                report = log.warning if is_due else log.debug
                report("Retrying %s %s after %d attempts: %s", method, path, attempts, error)
                (interrupt.sleep if interrupt else time.sleep)(pause)
                if on_retry is not None:
                    on_retry(error)
            else:
                break
        self._was_reached = True
        return response

    def close(self) -> None:
        for endpoint in self._endpoints:
            endpoint.close()

    def _note_failure(self, index: int, error: SluiceError) -> None:
        if error.code not in ("UNREACHABLE", "KEY_UNAVAILABLE"):
            self._was_reached = True
        # Another thread may have failed over already.
        if error.code in _FAILOVER_CODES and self._current == index:
            self._current = (index + 1) % len(self._endpoints)
