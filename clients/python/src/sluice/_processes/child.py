"""A child process, as the supervisor sees it."""

from __future__ import annotations

import math
import multiprocessing
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from types import ModuleType
from typing import Any

from .._clock import monotonic
from . import watchdog
from .application import Application
from .child_main import main
from .sessions import Session

TICK_SECONDS = 0.05
_REAP_SECONDS = 5
_DUMP_BYTES_MAX = 64 * 1024

# A fork would inherit the locks of the supervisor's threads, and the application's connections.
_spawning = multiprocessing.get_context("spawn")
#: Starting a process also reaps the others, which races with reading their exit codes.
_reaping = threading.Lock()


class ChildEnded(Exception):
    pass


class Child:
    """One thread uses the pipe. Another calls `watch`, so that a blocked pipe cannot delay a kill."""

    def __init__(self, application: Application, *, reports_memory: bool) -> None:
        self._pipe, theirs = _spawning.Pipe()
        self._dump, their_dump = _spawning.Pipe(duplex=False)
        arguments = (application, theirs, their_dump, reports_memory)
        self._process = _spawning.Process(target=main, args=arguments, name="sluice-worker")
        with theirs, their_dump, _reaping, nullcontext() if application.script is None else _main_hidden():
            self._process.start()
        assert self._process.pid is not None
        self.pid = self._process.pid
        #: The monotonic time at which `watch` kills the process.
        self.kill_at = math.inf
        #: Its open database sessions, as last reported.
        self.sessions: Sequence[Session] = ()
        #: Its resident memory after the latest call, if it reports that.
        self.memory_bytes = 0
        self._is_killed = False
        command = [sys.executable, "-I", "-S", watchdog.__file__, str(self.pid)]
        try:
            self._watchdog = subprocess.Popen(command, stdin=subprocess.PIPE, start_new_session=True)
        except OSError:
            self.kill()
            raise

    @property
    def is_usable(self) -> bool:
        return not self._is_killed and self._exit_code() is None

    def send(self, *event: object) -> None:
        # `receive` reports a dead child, after the events that it had still sent.
        with suppress(OSError):
            self._pipe.send(event)

    def receive(self, seconds: float = TICK_SECONDS) -> Any:
        """Returns `None` after this long without an event."""
        # A process that native code has forked can keep the pipe open.
        was_killed = self._is_killed
        try:
            while self._pipe.poll(seconds):
                if (event := self._pipe.recv())[0] != "sessions":
                    return event
                self.sessions = event[1]
        except (EOFError, OSError):
            raise ChildEnded from None
        if was_killed:
            raise ChildEnded
        return None

    def request_dump(self) -> None:
        if sys.platform != "win32" and self.is_usable:
            with suppress(OSError):
                os.kill(self.pid, signal.SIGXCPU)

    def read_dump(self) -> str:
        """Returns the stacks of all its threads, if it has written them."""
        if sys.platform == "win32" or not self._dump.poll():
            return ""
        return os.read(self._dump.fileno(), _DUMP_BYTES_MAX).decode(errors="replace")

    def watch(self) -> None:
        if monotonic() >= self.kill_at or not self.is_usable:
            self.kill()

    def kill(self) -> None:
        if not self._is_killed:
            self._is_killed = True
            watchdog.kill_with_group(self.pid)

    def end(self, grace: float = 0) -> str:
        """Kills the process unless it exits within `grace` seconds, and describes how it has ended."""
        self._wait(grace)
        self.kill()
        code = self._wait(_REAP_SECONDS)
        with self._watchdog:
            self._watchdog.kill()
        self._pipe.close()
        self._dump.close()
        if code is None:
            return "does not respond to SIGKILL"
        if code < 0:
            return f"was ended by signal {-code} ({signal.strsignal(-code)})"
        return f"exited with code {code}"

    def _wait(self, seconds: float) -> int | None:
        until = monotonic() + seconds
        while (code := self._exit_code()) is None and monotonic() < until:
            time.sleep(0.01)
        return code

    def _exit_code(self) -> int | None:
        with _reaping:
            return self._process.exitcode


@contextmanager
def _main_hidden() -> Iterator[None]:
    """Otherwise multiprocessing would import the script in the child, and so run its top level twice."""
    original = sys.modules["__main__"]
    sys.modules["__main__"] = ModuleType("__main__")
    try:
        yield
    finally:
        sys.modules["__main__"] = original
