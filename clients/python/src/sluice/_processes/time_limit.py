from __future__ import annotations

import faulthandler
import os
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from .._errors import HandlerTimeout
from .._runners import Handler


class TimeLimit:
    """
    Raises `HandlerTimeout` in a child's main thread, with SIGXCPU.

    That signal also writes every thread's stack to `dump_fd`, even while native code holds the GIL.
    """

    def __init__(self, dump_fd: int) -> None:
        self._is_in_handler = False
        self._preparing = threading.Lock()
        if sys.platform != "win32":
            os.set_blocking(dump_fd, False)
            signal.signal(signal.SIGXCPU, self._on_signal)
            faulthandler.register(signal.SIGXCPU, dump_fd, chain=True)

    def call(self, handler: Handler, argument: Any) -> object:
        self._is_in_handler = True
        try:
            return handler(argument)
        finally:
            self._is_in_handler = False

    @contextmanager
    def interrupting(self) -> Iterator[None]:
        """The exception is raised after the block, so that the block cannot disturb the handler's cleanup."""
        with self._preparing:
            if sys.platform != "win32":
                signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGXCPU)
            yield

    def _on_signal(self, *_: object) -> None:
        if self._is_in_handler:
            self._is_in_handler = False
            with self._preparing:
                raise HandlerTimeout("The handler has reached its time limit.")
