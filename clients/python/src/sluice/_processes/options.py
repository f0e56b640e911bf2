"""The flags of the worker command."""

from __future__ import annotations

import os
import re
import sys
from argparse import ArgumentParser, ArgumentTypeError
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, fields
from typing import Any

from .._registry import Registration
from .._time import DAY

DESCRIPTION = "Runs the registered handlers in a pool of processes."
MIB = 1024 * 1024
_PROCESSES_MAX = 256
_PREFETCH_MAX = 1000
_SIZE = re.compile(r"(\d+(?:\.\d+)?) ?([MG])(?:i?B|i)?", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Options:
    processes: int
    prefetch: int
    topics: Sequence[str] | None
    exclude_topics: Sequence[str] | None
    handler_timeout: float | None
    cleanup_timeout: float
    shutdown_timeout: float | None
    max_jobs_per_process: int | None
    #: In bytes.
    max_memory_per_process: int | None
    log_jobs: bool
    health_port: int | None
    health_host: str | None

    @classmethod
    def of(cls, parsed: Mapping[str, Any]) -> Options:
        given = {field.name: parsed[field.name] for field in fields(cls)}
        # Django's `call_command` passes its keyword arguments on without parsing them.
        for name, parse in (
            ("topics", _names),
            ("exclude_topics", _names),
            ("max_memory_per_process", _size),
        ):
            if isinstance(given[name], str):
                given[name] = parse(given[name])
        options = cls(**given)
        if options.health_host is not None and options.health_port is None:
            sys.exit("--health-host needs --health-port.")
        return options

    def select(self, handlers: Sequence[Registration]) -> list[Registration]:
        known = sorted({one.settings.topic for one in handlers})
        for topic in (*(self.topics or ()), *(self.exclude_topics or ())):
            if topic not in known:
                sys.exit(f"The topic {topic!r} has no handler. Those with one are {', '.join(known)}.")
        topics = set(self.topics or known).difference(self.exclude_topics or ())
        if not topics:
            sys.exit("--exclude-topics leaves no topic to handle.")
        return [one for one in handlers if one.settings.topic in topics]


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--processes",
        type=_within(int, 1, _PROCESSES_MAX),
        default=min(os.cpu_count() or 1, 8),
        metavar="COUNT",
        help="how many jobs run at once (default: the number of CPUs, up to 8)",
    )
    parser.add_argument(
        "--prefetch",
        type=_within(int, 0, _PREFETCH_MAX),
        default=0,
        metavar="COUNT",
        help="how many jobs or batches of a fast handler may wait for a process (default: 0)",
    )
    parser.add_argument(
        "--topics",
        type=_names,
        action="extend",
        metavar="NAMES",
        help="handle only these topics, separated by commas (default: all that have a handler)",
    )
    parser.add_argument(
        "--exclude-topics", type=_names, action="extend", metavar="NAMES", help="do not handle these topics"
    )
    parser.add_argument(
        "--handler-timeout",
        type=_within(float, 0.001, 366 * DAY),
        metavar="SECONDS",
        help="the time limit of handlers without a handler_timeout (default: none)",
    )
    parser.add_argument(
        "--cleanup-timeout",
        type=_within(float, 0.5, DAY),
        default=1,
        metavar="SECONDS",
        help="how long after its time limit a handler is killed (default: 1)",
    )
    parser.add_argument(
        "--shutdown-timeout",
        type=_within(float, 0, 366 * DAY),
        metavar="SECONDS",
        help="the longest wait for running jobs after SIGTERM or SIGINT (default: none)",
    )
    parser.add_argument(
        "--max-jobs-per-process",
        type=_within(int, 1, 10**9),
        metavar="COUNT",
        help="replace a process after this many jobs (default: never)",
    )
    parser.add_argument(
        "--max-memory-per-process",
        type=_size,
        metavar="SIZE",
        help="replace a process that has more resident memory after a job, such as 500MB (default: never)",
    )
    parser.add_argument("--log-jobs", action="store_true", help="log a line for each attempt at a job")
    parser.add_argument(
        "--health-port",
        type=_within(int, 1, 65_535),
        metavar="PORT",
        help="serve /health/live and /health/ready on this port",
    )
    parser.add_argument(
        "--health-host", metavar="ADDRESS", help="the address of that port (default: 127.0.0.1)"
    )


def _within(parse: Callable[[str], float], low: float, high: float) -> Callable[[str], float]:
    def number(text: str) -> float:
        if not low <= (value := parse(text)) <= high:
            raise ArgumentTypeError(f"must be from {low} to {high}, not {text}")
        return value

    return number


def _names(text: str) -> list[str]:
    if not (names := re.findall(r"[^\s,]+", text)):
        raise ArgumentTypeError("must name at least one topic")
    return names


def _size(text: str) -> int:
    """A bare number is rejected, because Celery's means kilobytes."""
    if sys.platform == "win32":
        raise ArgumentTypeError("is not supported on Windows")
    if (parts := _SIZE.fullmatch(text.strip())) is None or float(parts[1]) == 0:
        raise ArgumentTypeError(f"must be a size with a unit, such as 500MB or 2GB, not {text}")
    return int(float(parts[1]) * MIB * (1024 if parts[2].upper() == "G" else 1))
