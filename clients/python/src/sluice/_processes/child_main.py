"""The program of a child process."""

from __future__ import annotations

import asyncio
import math
import multiprocessing
import os
import queue
import sys
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import nullcontext
from functools import partial
from multiprocessing.connection import Connection
from typing import Any

from .._background import finish
from .._call import Call
from .._delivery import Delivery
from .._errors import SluiceError, log
from .._job_context import JobContexts
from .._job_threads import unfinished_work
from .._message import Message, MessageOwner
from .._outcome_hooks import OutcomeCallbacks, Pickled
from .._registry import Registration
from .._runners import LoopRunner, run_call
from .._settlement import RELEASE, Result, Settlement
from .._signals import on_stop_signals
from .application import Application, load
from .memory import resident_bytes
from .sessions import OpenSessions, Session
from .time_limit import TimeLimit

#: Set in a child. The application's script lies between `main` and `serve`.
_create_server: Callable[[Mapping[str, Registration]], _Server] | None = None


def main(application: Application, pipe: Connection, dump: Connection, reports_memory: bool) -> None:
    global _create_server
    if sys.platform != "win32":
        # Ctrl-C does not reach the new process group, and a kill includes the handler's subprocesses.
        os.setsid()
        for one in (pipe, dump):
            os.set_inheritable(one.fileno(), False)
        # A fork that leaves the group would keep the supervisor waiting on the pipe of a dead child.
        os.register_at_fork(after_in_child=pipe.close)
    # A handler's own use of multiprocessing gets the platform's default again.
    multiprocessing.set_start_method(None, force=True)
    _create_server = partial(_Server, pipe=pipe, dump=dump, reports_memory=reports_memory)
    if application.script is None:
        serve(load(application.modules))
    else:
        application.script.run()


def is_child() -> bool:
    return _create_server is not None


def serve(handlers: Mapping[str, Registration]) -> None:
    assert _create_server is not None
    # systemd signals every process of a service, but the supervisor decides when this one stops.
    with on_stop_signals(lambda: None):
        _create_server(handlers).run()


class _Uplink:
    """Stands in for the leases and settlements of the supervisor's worker."""

    def __init__(self, pipe: Connection) -> None:
        self.lock = threading.RLock()
        self.extensions: queue.SimpleQueue[tuple[SluiceError | None, bool]] = queue.SimpleQueue()
        #: The hooks of the current call's client.
        self.callbacks: OutcomeCallbacks | None = None
        #: The current call's deliveries to whose nacks the supervisor can still add an error.
        self.bare_nacks: set[Delivery] = set()
        self._extending = threading.Lock()
        self._pipe = pipe
        self._pid = os.getpid()

    def send(self, *event: object) -> None:
        if os.getpid() != self._pid:
            raise RuntimeError("A process that a handler has forked cannot use its message.")
        with self.lock:
            self._pipe.send(event)

    def send_sessions(self, sessions: list[Session]) -> None:
        if os.getpid() == self._pid:
            self.send("sessions", sessions)

    def send_if_open(self, kind: str, delivery: Delivery, *arguments: object) -> bool:
        with self.lock:
            if is_open := delivery.state == "open":
                self.send(kind, delivery.ack_id, *arguments)
            return is_open

    def add(
        self, delivery: Delivery, settlement: Settlement, result: Result | None = None, outcome: object = None
    ) -> None:
        is_hooked = outcome is not None and self.callbacks is not None and self.callbacks.of(settlement)
        arguments = (settlement, result, Pickled(outcome) if is_hooked else None)
        with self.lock:
            if self.send_if_open("settle", delivery, *arguments, delivery.is_watched):
                delivery.state = "settled"
                if settlement.is_bare_nack:
                    self.bare_nacks.add(delivery)
            elif settlement.error is not None and delivery in self.bare_nacks:
                self.send("settle", delivery.ack_id, *arguments, delivery.is_watched)

    def extend(self, deliveries: Sequence[Delivery], seconds: float) -> None:
        (delivery,) = deliveries
        with self._extending:
            if self.send_if_open("extend", delivery, seconds):
                failure, is_lost = self.extensions.get()
                if failure is not None:
                    raise failure
                if is_lost:
                    delivery.state = "lost"


class _RemoteDelivery(Delivery):
    def __init__(
        self, fields: Mapping[str, Any], last_from: float, max_deliveries: int, uplink: _Uplink
    ) -> None:
        # The supervisor watches the lease, and has checked the job's expiry.
        super().__init__(fields, math.inf, math.inf, max_deliveries)
        self.last_from = last_from
        self._uplink = uplink

    def report(self, progress: bytes) -> None:
        self._uplink.send_if_open("progress", self, progress)

    def watch(self) -> threading.Event:
        if not self.is_watched:
            self._uplink.send_if_open("watch", self)
        return super().watch()


class _Server:
    """Plain handlers run in the main thread, where they can use signals. Async ones share an event loop."""

    def __init__(
        self, handlers: Mapping[str, Registration], pipe: Connection, dump: Connection, reports_memory: bool
    ) -> None:
        self._handlers = handlers
        self._pipe = pipe
        self._uplink = _Uplink(pipe)
        self._plain_calls: queue.SimpleQueue[Call | None] = queue.SimpleQueue()
        self._reports_memory = reports_memory
        self._contexts = JobContexts()
        self._time_limit = TimeLimit(dump.fileno())
        self._sessions = OpenSessions(self._uplink.send_sessions)
        self._loop = LoopRunner(self._handle_async, None, self._on_end, self._contexts)
        self._current: Registration
        self._call: Call
        self._deliveries: dict[str, Delivery] = {}

    def run(self) -> None:
        _spawn("pipe", self._read)
        self._uplink.send("ready", {handler.signature for handler in self._handlers.values()})
        for call in iter(self._plain_calls.get, None):
            run_call(partial(self._time_limit.call, self._current.handler), call, self._contexts.create())
            self._on_end(call)
        self._loop.close()

    def _read(self) -> None:
        while True:
            match self._pipe.recv():
                case ("call", name, messages):
                    self._start(self._handlers[name], messages)
                case ("stop", reasons):
                    with self._uplink.lock:
                        for ack_id, reason in reasons.items():
                            self._deliveries[ack_id].stop(reason)
                    if "shutdown" in reasons.values():
                        self._sessions.find_all()
                case ("expire",):
                    self._expire()
                case ("cancel",):
                    for delivery in self._call.deliveries:
                        delivery.is_watched = True
                    self._loop.cancel(self._call)
                case ("extended", failure, is_lost):
                    self._uplink.extensions.put((failure, is_lost))
                case ("exit",):
                    self._plain_calls.put(None)
                    return

    def _start(self, handler: Registration, received: Sequence[tuple[Mapping[str, Any], float, int]]) -> None:
        uplink = self._uplink
        topic, group = handler.settings.topic, handler.settings.group
        owner = MessageOwner(topic, group, uplink.lock, uplink, uplink, handler.requests.encoding)
        deliveries = [_RemoteDelivery(*one, uplink) for one in received]
        messages = [Message(delivery.fields, delivery, owner) for delivery in deliveries]
        self._deliveries = {delivery.ack_id: delivery for delivery in deliveries}
        self._current = handler
        uplink.callbacks = handler.callbacks
        self._call = Call(messages, deliveries, handler.settings, owner)
        uplink.send("began")
        if handler.is_async:
            self._loop.open(_spawn)
            self._loop.start(self._call)
        else:
            self._plain_calls.put(self._call)

    async def _handle_async(self, argument: Any) -> object:
        """Waits for an interrupted handler's threads, which could write after the next job of its key."""
        has_returned = False
        try:
            result = await self._current.handler(argument)
            has_returned = not self._call.should_stop
            return result
        finally:
            if work := unfinished_work(is_serial_only=has_returned):
                if not has_returned:
                    self._sessions.cancel_statements()
                await finish(asyncio.gather(*map(asyncio.wrap_future, work), return_exceptions=True))

    def _expire(self) -> None:
        """Lets the handler clean up. One that watches `message.stopping` needs no exception for that."""
        deliveries = self._call.deliveries
        self._uplink.send("stack", self._call.stack)
        self._sessions.find_all()
        is_watching = any(delivery.is_watched for delivery in deliveries)
        with nullcontext() if is_watching or self._current.is_async else self._time_limit.interrupting():
            self._sessions.cancel_statements()
            # The paused handler may hold the uplink's lock.
            for delivery in deliveries:
                delivery.is_watched = True
                delivery.stop("timeout")

    def _on_end(self, call: Call) -> None:
        if call.started_at is None:
            for delivery in call.deliveries:
                self._uplink.add(delivery, RELEASE)
        with self._uplink.lock:
            self._uplink.bare_nacks.clear()
        self._uplink.send("ended", resident_bytes() if self._reports_memory else 0)


def _spawn(name: str, target: Callable[[], object]) -> threading.Thread:
    def run() -> None:
        try:
            target()
        except BaseException as error:
            if not isinstance(error, EOFError | ConnectionError):
                log.exception("The worker process has failed.")
            os._exit(1)

    thread = threading.Thread(target=run, name=f"sluice-{name}", daemon=True)
    thread.start()
    return thread
