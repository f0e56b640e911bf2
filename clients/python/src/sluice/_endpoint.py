from __future__ import annotations

import json
import os
import re
import ssl
import traceback
from collections import deque
from collections.abc import Mapping
from contextlib import nullcontext
from dataclasses import dataclass, replace
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection, IncompleteRead
from typing import Any
from urllib.parse import urlsplit

from ._clock import monotonic
from ._errors import SluiceError
from ._interrupt import Interrupt
from ._proxy import proxy_for

_CONNECT_SECONDS = 5
#: A firewall may silently drop a connection that is idle for longer.
_IDLE_SECONDS_MAX = 30
_IDLE_COUNT_MAX = 32
_RESPONSE_BYTES_MAX = 256 * 1024 * 1024
_TUNNEL_DENIED = re.compile("Tunnel connection failed: 40[37]")


@dataclass(frozen=True, slots=True, repr=False)
class Attempt:
    method: str
    path: str
    body: bytes | None
    headers: Mapping[str, str]
    timeout: float
    #: Whether it is safe to send twice, and so may use an idle connection that the server may have closed.
    is_repeatable: bool
    interrupt: Interrupt | None


class Endpoint:
    """One load balancer, with a pool of connections. It has no lock, because a fork could copy a held one."""

    def __init__(self, url: object, ca_file: str | os.PathLike[str] | None, proxy: object = None) -> None:
        if not isinstance(url, str):
            raise TypeError(f"A URL must be a str such as 'http://127.0.0.1:8080', not {type(url).__name__}")
        if "@" in url:
            raise ValueError("The URL contains credentials. Pass the access key as key=, or in SLUICE_KEY.")
        parts = urlsplit(url)
        if not re.fullmatch(r"https?://[!-~]+", url) or re.search("[?#,;]", url) or not parts.hostname:
            raise ValueError("A URL must have the form 'http://127.0.0.1:8080'. Pass several URLs as a list.")
        if ca_file is not None and parts.scheme != "https":
            raise ValueError(f"ca_file needs https, but the URL is {url}")
        self.url = url.rstrip("/")
        self._tls = ssl.create_default_context(cafile=ca_file) if parts.scheme == "https" else None
        self._host = parts.hostname
        self._port = (443 if self._tls else 80) if parts.port is None else parts.port
        self._proxy = proxy_for(proxy, parts.scheme, self._host, self._port)
        # A proxy tunnels HTTPS, but needs the whole URL of a plain request.
        self._prefix = self.url if self._proxy and not self._tls else parts.path.rstrip("/")
        #: Each connection with the process that opened it, and the time of its last use.
        self._idle: deque[tuple[HTTPConnection, int, float]] = deque()
        self._is_closed = False

    def send(self, attempt: Attempt) -> dict[str, Any]:
        if self._proxy and not self._tls:
            attempt = replace(attempt, headers={**attempt.headers, **self._proxy.headers})
        idle = self._take_idle() if attempt.is_repeatable else None
        if idle is None:
            return self._exchange(self._connect(attempt), attempt)
        try:
            return self._exchange(idle, attempt)
        except SluiceError as error:
            if error.code != "UNREACHABLE":
                raise
            self._close_idle()
            if isinstance(error.__cause__, TimeoutError):
                raise
        # Only a request reveals that the server has closed an idle connection.
        try:
            return self._exchange(self._connect(attempt), attempt)
        except SluiceError as error:
            error.outcome = "unknown"
            raise

    def close(self) -> None:
        """A request that ends later closes its own connection."""
        self._is_closed = True
        self._close_idle()

    def _close_idle(self) -> None:
        while connection := self._take_idle():
            connection.close()

    def _take_idle(self) -> HTTPConnection | None:
        while True:
            try:
                connection, pid, used_at = self._idle.pop()
            except IndexError:
                return None
            # Unlike a fork hook, the pid also detects a fork by native code, such as uWSGI's.
            if pid == os.getpid() and monotonic() - used_at < _IDLE_SECONDS_MAX:
                return connection
            # This closes only the descriptor, so the parent of a forked process keeps its connection.
            connection.close()

    def _connect(self, attempt: Attempt) -> HTTPConnection:
        timeout = min(_CONNECT_SECONDS, attempt.timeout)
        proxy = self._proxy
        host, port = (proxy.host, proxy.port) if proxy else (self._host, self._port)
        connection = (
            HTTPSConnection(host, port, timeout=timeout, context=self._tls)
            if self._tls
            else HTTPConnection(host, port, timeout=timeout)
        )
        if proxy and self._tls:
            connection.set_tunnel(self._host, self._port, dict(proxy.headers))
        try:
            connection.connect()
        except (OSError, HTTPException) as error:
            connection.close()
            # In Python 3.10, the response of a failed tunnel keeps the socket open.
            traceback.clear_frames(error.__traceback__)
            is_permanent = isinstance(error, ssl.SSLCertVerificationError) or _TUNNEL_DENIED.match(str(error))
            route = f" through the proxy {host}:{port}" if proxy else ""
            text = f"{self.url} cannot be reached{route}: {error}"
            raise SluiceError("UNREACHABLE", text, retriable=not is_permanent) from error
        return connection

    def _exchange(self, connection: HTTPConnection, attempt: Attempt) -> dict[str, Any]:
        try:
            connection.sock.settimeout(attempt.timeout)
            with attempt.interrupt.watching(connection.sock) if attempt.interrupt else nullcontext():
                response, body = _round_trip(connection, self._prefix + attempt.path, attempt)
        except BaseException as error:
            connection.close()
            if not isinstance(error, OSError | HTTPException):
                raise
            text = f"{self.url} did not respond: {error!r}"
            raise SluiceError("UNREACHABLE", text, retriable=True, outcome="unknown") from error
        if connection.sock is not None and response.isclosed() and len(self._idle) < _IDLE_COUNT_MAX:
            self._idle.append((connection, os.getpid(), monotonic()))
            # In this order, a concurrent `close` either finds the connection or is noticed.
            if self._is_closed:
                self._close_idle()
        else:
            connection.close()
        return self._parse(response, body)

    def _parse(self, response: HTTPResponse, body: bytes) -> dict[str, Any]:
        try:
            parsed = json.loads(body)
        except ValueError:
            parsed = None
        fields: dict[str, Any] = parsed if isinstance(parsed, dict) else {}
        status = response.status
        if status < 300 and fields.get("status") == "success":
            return fields
        header = response.getheader("Retry-After", "")
        retry_after = int(header) if re.fullmatch("[0-9]{1,9}", header) else 0
        if fields.get("status") == "failure" and isinstance(fields.get("code"), str):
            raise SluiceError(
                fields["code"],
                str(fields.get("message", "")),
                retriable=fields.get("retriable") is True,
                outcome="no" if fields.get("outcome") == "no" else "unknown",
                response=fields,
                retry_after=retry_after,
            )
        if status == 407:
            raise SluiceError("UNREACHABLE", f"The proxy for {self.url} needs valid credentials (HTTP 407).")
        if status == 413:
            raise SluiceError(
                "PAYLOAD_TOO_LARGE", f"A proxy at {self.url} rejected the request as too large."
            )
        raise SluiceError(
            "NOT_SLUICE",
            f"{self.url} returned HTTP {status} with a body that is not a Sluice response.",
            # Proxies return these while their upstream server is starting or slow.
            retriable=status >= 500 or status in (408, 429),
            outcome="unknown",
            retry_after=retry_after,
        )


def _round_trip(connection: HTTPConnection, path: str, attempt: Attempt) -> tuple[HTTPResponse, bytes]:
    try:
        connection.request(attempt.method, path, attempt.body, attempt.headers)
    except (BrokenPipeError, ConnectionResetError):
        # A server that rejects a large body responds before it has read all of it.
        response = connection.getresponse()
        response.will_close = True
    else:
        response = connection.getresponse()
    try:
        body = response.read(_RESPONSE_BYTES_MAX)
        if response.length:
            raise IncompleteRead(b"", response.length)
    finally:
        # Such a response keeps the socket open, even after its connection is closed.
        if response.will_close:
            response.close()
            connection.close()
    return response, body
