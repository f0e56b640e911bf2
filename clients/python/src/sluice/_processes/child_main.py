"""The program of a child process."""

from __future__ import annotations

import math
import multiprocessing
import os
import queue
import sys
import threading
from collections.abc import Callable, Mapping, Sequence
from multiprocessing.connection import Connection
from typing import Any

from .._call import Call
from .._delivery import Delivery
from .._errors import SluiceError, log
from .._message import Message, MessageOwner
from .._registry import Registration
from .._runners import LoopRunner, run_call
from .._settlement import RELEASE, Result, Settlement
from .._signals import on_stop_signals
from .application import load


def main(modules: Sequence[str], pipe: Connection) -> None:
    if sys.platform != "win32":
        # Ctrl-C does not reach the new process group, and a kill includes the handler's subprocesses.
        os.setsid()
        os.set_inheritable(pipe.fileno(), False)
        # A fork that leaves the group would keep the supervisor waiting on the pipe of a dead child.
        os.register_at_fork(after_in_child=pipe.close)
    # A handler's own use of multiprocessing gets the platform's default again.
    multiprocessing.set_start_method(None, force=True)
    handlers = load(modules)
    # systemd signals every process of a service, but the supervisor decides when this one stops.
    with on_stop_signals(lambda: None):
        _Server(handlers, pipe).run()


class _Uplink:
    """Stands in for the leases and settlements of the supervisor's worker."""

    def __init__(self, pipe: Connection) -> None:
        self.lock = threading.RLock()
        self.extensions: queue.SimpleQueue[tuple[SluiceError | None, bool]] = queue.SimpleQueue()
        self._extending = threading.Lock()
        self._pipe = pipe
        self._pid = os.getpid()

    def send(self, *event: object) -> None:
        if os.getpid() != self._pid:
            raise RuntimeError("A process that a handler has forked cannot use its message.")
        with self.lock:
            self._pipe.send(event)

    def send_if_open(self, kind: str, delivery: Delivery, *arguments: object) -> bool:
        with self.lock:
            if is_open := delivery.state == "open":
                self.send(kind, delivery.ack_id, *arguments)
            return is_open

    def add(self, delivery: Delivery, settlement: Settlement, result: Result | None = None) -> None:
        with self.lock:
            if self.send_if_open("settle", delivery, settlement, result, delivery.is_watched):
                delivery.state = "settled"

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
    def __init__(self, fields: Mapping[str, Any], last_from: float, uplink: _Uplink) -> None:
        # The supervisor watches the lease, and has checked the job's expiry.
        super().__init__(fields, math.inf, math.inf, 0)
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

    def __init__(self, handlers: Mapping[str, Registration], pipe: Connection) -> None:
        self._handlers = handlers
        self._pipe = pipe
        self._uplink = _Uplink(pipe)
        self._plain_calls: queue.SimpleQueue[Call | None] = queue.SimpleQueue()
        self._loop = LoopRunner(lambda argument: self._current.handler(argument), None, self._on_end)
        self._current: Registration
        self._call: Call
        self._deliveries: dict[str, Delivery] = {}

    def run(self) -> None:
        _spawn("pipe", self._read)
        self._uplink.send("ready", {handler.signature for handler in self._handlers.values()})
        for call in iter(self._plain_calls.get, None):
            run_call(self._current.handler, call)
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
                case ("cancel",):
                    for delivery in self._call.deliveries:
                        delivery.is_watched = True
                    self._loop.cancel(self._call)
                case ("extended", failure, is_lost):
                    self._uplink.extensions.put((failure, is_lost))
                case ("exit",):
                    self._plain_calls.put(None)
                    return

    def _start(self, handler: Registration, received: Sequence[tuple[Mapping[str, Any], bool]]) -> None:
        uplink = self._uplink
        owner = MessageOwner(handler.settings.topic, uplink.lock, uplink, uplink, handler.requests.encoding)
        deliveries = [_RemoteDelivery(fields, last_from, uplink) for fields, last_from in received]
        messages = [Message(delivery.fields, delivery, owner) for delivery in deliveries]
        self._deliveries = {delivery.ack_id: delivery for delivery in deliveries}
        self._current = handler
        self._call = Call(messages, deliveries, handler.settings, owner)
        uplink.send("began")
        if handler.is_async:
            self._loop.open(_spawn)
            self._loop.start(self._call)
        else:
            self._plain_calls.put(self._call)

    def _on_end(self, call: Call) -> None:
        if call.started_at is None:
            for delivery in call.deliveries:
                self._uplink.add(delivery, RELEASE)
        self._uplink.send("ended")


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
