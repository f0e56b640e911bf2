from __future__ import annotations

import json
import os
import shutil
import subprocess
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .._client import Sluice
from .._errors import SluiceError
from .._json import to_json
from .._message import Message
from .._registry import Registration, Work, registrations
from .._runners import Handler
from .._time import DAY, Duration, to_ms
from .._work_options import DEFAULT_GROUP, WorkerSettings, WorkOptions
from ._django import is_test_database, open_transactions
from ._draining import settings_of, work_until
from ._outbox_rows import outbox_readers, take_rows
from ._time_limits import time_limit

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

#: The module `sluice/testing` in a checkout, in the Node package, and in a checkout's CLI.
_MODULES = [f"{prefix}dist/test-broker/index.js" for prefix in ("apps/cli/", "dist/apps/cli/", "")]
#: How long the broker has to respond, beyond a request's own timeout.
_RESPONSE_SECONDS = 60
_START_SECONDS = 240


class TestBroker:
    """
    Starts a real, empty broker with its own PostgreSQL server. It ends with this process at the latest.

    A failure is a `SluiceError`: START_FAILED, INVALID_ARGUMENT, NOT_DRAINED, TIMEOUT, STOPPED or CRASHED.
    """

    __test__ = False

    def __init__(
        self, *, port: int | None = None, brokers: int = 1, env: Mapping[str, str] | None = None
    ) -> None:
        node = shutil.which("node")
        if node is None:
            raise SluiceError("START_FAILED", "The test broker needs Node.js, but node is not on the PATH.")
        self._process = subprocess.Popen(
            [node, Path(__file__).with_name("broker.mjs"), _find_module().as_uri()],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            # After Ctrl-C, fixtures still need the broker for their cleanup.
            start_new_session=True,
        )
        self._lock = threading.Lock()
        self._last_id = 0
        self._was_killed = False
        options = {"brokers": brokers, "env": dict(env or {})} | ({} if port is None else {"port": port})
        try:
            self.url: str = self._request("start", _START_SECONDS, **options)
        except BaseException:
            self._end_process()
            raise

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def drained(self, topic: str, group: str = DEFAULT_GROUP, *, timeout: Duration = 30) -> None:
        """Waits until the group exists, and has acknowledged or dead-lettered every message of the topic."""
        timeout_ms = to_ms(timeout, "timeout", 0.001, DAY)
        self._request("drained", timeout_ms / 1000, topic=topic, group=group, timeoutMs=timeout_ms)

    def work_until_drained(
        self,
        sluice: Sluice,
        topic: str,
        handler: Callable[[Message], object] | Callable[[list[Message]], object],
        *,
        timeout: Duration = 30,
        **options: Unpack[WorkOptions],
    ) -> None:
        """
        Runs a worker until the topic is drained. `options` override those of the handler's decorator.

        In the transaction of a Django test, it first relays the outbox, and runs the jobs in this thread.
        """
        registered = _find_registration(handler, topic, options.get("group"))
        settings = settings_of(topic, registered, options)
        # Outside a transaction, the test may be running a relay of its own.
        self._relay([one for one in open_transactions() if one.vendor == "postgresql"])
        self._drain(sluice._work, settings, handler, timeout)

    def stop(self) -> None:
        """Stops the broker, and deletes its files. It can be called more than once."""
        try:
            if not self._was_killed:
                self._request("stop")
        finally:
            self._end_process()

    def _drain(self, work: Work, settings: WorkerSettings, handler: Handler, timeout: Duration) -> None:
        work_until(
            partial(self.drained, settings.topic, settings.group, timeout=timeout), work, settings, handler
        )

    def _relay(self, connections: Sequence[Any]) -> None:
        # Relaying deletes the rows, which in any other database are real jobs.
        for connection in outbox_readers(list(filter(is_test_database, connections))):
            if (rows := take_rows(connection)) is not None:
                self._request("relay", rows=rows)

    def _request(self, action: str, seconds: float = 0, /, **options: object) -> Any:
        problem = f"The test broker has not responded to {action!r}, and was killed."
        with self._lock, time_limit(problem, self._kill, seconds + _RESPONSE_SECONDS):
            return self._exchange(action, options)

    def _exchange(self, action: str, options: Mapping[str, object]) -> Any:
        requests, responses = self._process.stdin, self._process.stdout
        assert requests is not None
        assert responses is not None
        with suppress(BrokenPipeError):
            if requests.closed:
                raise SluiceError("STOPPED", "The test broker was stopped.")
            self._last_id += 1
            requests.write(to_json({"id": self._last_id, "action": action, **options}) + b"\n")
            requests.flush()
            for response in map(json.loads, responses):
                # An interrupted request leaves its response unread.
                if response["id"] != self._last_id:
                    continue
                if "code" in response:
                    raise SluiceError(response["code"], response["message"])
                return response.get("result")
        raise SluiceError("CRASHED", "The test broker's Node process has exited. See its standard error.")

    def _kill(self) -> None:
        self._was_killed = True
        self._process.kill()

    def _end_process(self) -> None:
        self._kill()
        # This closes the pipes. A request that the process has not read is dropped.
        with suppress(BrokenPipeError), self._process:
            pass


def _find_registration(handler: object, topic: str, group: str | None) -> Registration | None:
    """Among several decorators of a handler, prefers the one with this topic, and then with this group."""
    return max(
        (one for one in registrations if one.decorated == handler),
        key=lambda one: (one.settings.topic == topic, one.settings.group == (group or DEFAULT_GROUP)),
        default=None,
    )


def _find_module() -> Path:
    if named := os.environ.get("SLUICE_TEST_PACKAGE"):
        packages = [Path(named).resolve()]
    else:
        folders = [folder / "node_modules" for folder in (Path.cwd(), *Path.cwd().parents)]
        commands = [*(folder / ".bin/sluice" for folder in folders), shutil.which("sluice")]
        packages = [folder / "sluice" for folder in folders]
        packages += [Path(command).resolve().parent.parent for command in commands if command]
    for module in (package / path for package in packages for path in _MODULES):
        if module.is_file():
            return module
    raise SluiceError(
        "START_FAILED",
        f"Sluice's Node package is not in {named or 'node_modules or on the PATH'}. "
        "Install it, or set SLUICE_TEST_PACKAGE to its folder or to a built checkout.",
    )
