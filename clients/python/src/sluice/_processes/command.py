from __future__ import annotations

import logging
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from typing import Any

from .._clock import monotonic
from .._errors import log
from .._forced_exit import limit_exit_time
from .._registry import Registration, registrations
from .._signals import on_stop_signals
from .._worker import Worker
from .application import Application
from .child import TICK_SECONDS
from .child_main import is_child, serve
from .health import serving_health
from .job_log import LOGGER_NAME
from .options import Options
from .pool import Pool, PoolRunner

#: The supervisor is not live if its loop has stalled for as long as a default lease.
_STALL_SECONDS = 30


def run(application: Application, loaded: Mapping[str, Registration], parsed: Mapping[str, Any]) -> int:
    """Returns the exit code."""
    if is_child():
        serve(loaded)
        sys.exit(0)
    options = Options.of(parsed)
    handlers = options.select(list(loaded.values()))
    for name in {one.name for one in registrations}.difference(loaded):
        log.info("Skipping %s, whose module the command does not name.", name)
    if options.log_jobs:
        logging.getLogger(LOGGER_NAME).setLevel(logging.INFO)
    pool = Pool(application, handlers, options)
    supervisor = _Supervisor(pool, [_create_worker(one, pool) for one in handlers], options.shutdown_timeout)
    checks = {"/health/live": supervisor.check_live, "/health/ready": supervisor.check_ready}
    host, port = options.health_host or "127.0.0.1", options.health_port
    with nullcontext() if port is None else serving_health(host, port, checks):
        code = supervisor.run()
    if code:
        # The application may have started threads when it was imported.
        limit_exit_time()
    return code


def _create_worker(handler: Registration, pool: Pool) -> Worker:
    size = pool.options.processes
    wanted = handler.processes_max or size
    concurrency = min(wanted, size)
    if wanted > size:
        log.warning("%s has concurrency=%d, but --processes is %d.", handler.name, wanted, size)
    log.info("Handling %s, up to %d at once.", handler.name, concurrency)
    # Any free process would start a prefetched job, and so exceed a lower concurrency.
    prefetch = pool.options.prefetch if concurrency == size else 0
    # The pool enforces the timeout, because it has to kill the handler before the nack frees its key.
    settings = replace(handler.settings, concurrency=concurrency, handler_timeout=None, prefetch=prefetch)
    return Worker(
        handler.requests, settings, partial(PoolRunner, pool, handler), handler.callbacks, pool.slots
    )


class _Supervisor:
    """Stops everything when one part fails, so that the command never looks alive with a topic unhandled."""

    def __init__(self, pool: Pool, workers: Sequence[Worker], shutdown_timeout: float | None) -> None:
        self._pool = pool
        self._workers = workers
        self._shutdown_timeout = shutdown_timeout
        self._was_signalled = False
        self._has_failed = False
        self._watched_at = monotonic()

    def run(self) -> int:
        threads = [threading.Thread(target=self._work, args=[one], daemon=True) for one in self._workers]
        with on_stop_signals(self._on_signal):
            try:
                self._pool.open()
                self._watch_until(lambda: self._pool.is_ready or self._should_stop())
                if not self._should_stop():
                    for thread in threads:
                        thread.start()
                self._watch_until(self._should_stop)
                self._stop(self._shutdown_timeout)
                self._pool.drain()
                log.info("Stopping after the running jobs.")
                self._watch_until(lambda: not any(thread.is_alive() for thread in threads))
            finally:
                self._pool.close()
        return int(self._has_failed or self._pool.has_failed)

    def check_live(self) -> str | None:
        """An unavailable cluster does not count, because a restart would not help."""
        lock = self._pool.slots.lock
        if monotonic() - self._watched_at > _STALL_SECONDS or not lock.acquire(timeout=_STALL_SECONDS):
            return "The supervisor has stalled."
        lock.release()
        return None

    def check_ready(self) -> str | None:
        if self._should_stop():
            return "The command is stopping."
        if self._pool.slots.size == 0:
            return "No process has started."
        if not all(worker.has_joined for worker in self._workers):
            return "The command has not joined all its groups."
        return self.check_live()

    def _work(self, worker: Worker) -> None:
        try:
            worker.run()
        except BaseException:
            # The worker has logged it.
            self._has_failed = True

    def _should_stop(self) -> bool:
        return self._has_failed or self._pool.has_failed or any(one.is_stopping for one in self._workers)

    def _on_signal(self) -> None:
        self._stop(0 if self._was_signalled else self._shutdown_timeout)
        self._was_signalled = True

    def _stop(self, timeout: float | None) -> None:
        for worker in self._workers:
            worker.stop(timeout)

    def _watch_until(self, condition: Callable[[], bool]) -> None:
        while not condition():
            self._pool.watch()
            self._watched_at = monotonic()
            time.sleep(TICK_SECONDS)
