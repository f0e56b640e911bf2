"""Notices a child that will never start, because it waits for something that the supervisor holds."""

from __future__ import annotations

import math
import os
import sys
import time
from pathlib import Path

from .._clock import monotonic

START_SECONDS = 300
_SCRIPT_MARGIN_SECONDS = 20
#: The supervisor's threads can hold a lock briefly, such as that of a log file.
_LOCK_SECONDS = 2
_LOCK_CHECK_SECONDS = 0.5


class StartWatch:
    def __init__(self, pid: int, seconds: int) -> None:
        self._pid = pid
        self._seconds = seconds
        self._began_at = self._checked_at = self._unblocked_at = monotonic()

    def problem(self) -> str | None:
        """Returns the reason to give up on the child, if there is one."""
        now = monotonic()
        if now - self._checked_at > _LOCK_CHECK_SECONDS:
            self._checked_at = now
            if not _waits_for_our_lock(self._pid):
                self._unblocked_at = now
            elif now - self._unblocked_at > _LOCK_SECONDS:
                return "waits for a file lock that the command itself holds"
        if now - self._began_at > self._seconds:
            return f"has not started within {self._seconds} s"
        return None


def script_seconds(processes: int) -> int:
    """
    Returns how long the first children may take to repeat the start that this process has just finished.

    It bounds the wait for any other lock, such as one in a database. The children may all share one core.
    """
    if sys.platform != "linux" or not (stat := _read("/proc/self/stat")):
        return START_SECONDS
    began_at = int(stat.rpartition(")")[2].split()[19]) / os.sysconf("SC_CLK_TCK")
    own_seconds = max(0, time.clock_gettime(time.CLOCK_BOOTTIME) - began_at)
    return min(START_SECONDS, _SCRIPT_MARGIN_SECONDS + math.ceil(own_seconds * (processes + 1)))


def _waits_for_our_lock(pid: int) -> bool:
    """Linux lists each lock as `1: FLOCK ADVISORY WRITE <pid> …`, and its waiters with `->` after the id."""
    locks = [line.split() for line in _read("/proc/locks").splitlines()]
    ours = {fields[0] for fields in locks if fields[1] != "->" and fields[4] == str(os.getpid())}
    return any(fields[0] in ours and fields[1] == "->" and fields[5] == str(pid) for fields in locks)


def _read(path: str) -> str:
    try:
        return Path(path).read_text(errors="replace")
    except OSError:
        return ""
