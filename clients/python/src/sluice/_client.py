from __future__ import annotations

import asyncio
import functools
import math
import os
import re
import threading
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal, TypeVar
from urllib.parse import quote
from uuid import UUID

from . import _checks as checks
from ._access_key import AccessKey
from ._background import is_on_event_loop, run_in_thread
from ._django_connections import AsyncConnections
from ._encoding import Encoding
from ._endpoint import Endpoint
from ._errors import SluiceError
from ._hook import AroundHandler, check_hook, with_hook
from ._interrupt import Interrupt
from ._job import Job, locate_job
from ._job_context import JobContexts
from ._json import to_json
from ._message import Message
from ._outbox import Outbox
from ._outcome_hooks import OnCompleted, OnFailed, check_callbacks
from ._outgoing import OutgoingMessage, PublishOptions, check_headers, encode_value, prepare
from ._publishing import publish
from ._receipt import Receipt
from ._registry import Registration, registrations
from ._requests import Requests
from ._runners import Handler, PlaceHandler, in_this_process, is_async
from ._savepoint import write, write_async
from ._schedule_list import ScheduleInfo, list_schedules
from ._schedules import Schedule, ScheduleEditor, ScheduleOptions
from ._time import Duration, to_seconds
from ._topics import TopicOptions, create_topic
from ._work_options import MESSAGES_MAX, WorkerSettings, WorkOptions, check_work_options
from ._worker import Worker

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

#: Well below the ten minutes for which the cluster deduplicates a retried request.
_TIMEOUT_SECONDS_MAX = 300
_STARTUP_SECONDS = 10
#: Unlike `None`, which is more likely a mistake, this default publishes outside any transaction.
_NO_TRANSACTION: Any = object()

_Single = TypeVar("_Single", bound=Callable[[Message], object])
_Batch = TypeVar("_Batch", bound=Callable[[list[Message]], object])

_check_batch_size = checks.integer(1, MESSAGES_MAX)


class Sluice:
    """
    A client of one cluster. Threads can share it, and a forked process can keep using it.

    An invalid argument raises a `TypeError` or a `ValueError`, and any other failure a `SluiceError`.
    """

    def __init__(
        self,
        url: str | Sequence[str],
        *,
        key: str | Callable[[], str] | None = None,
        timeout: Duration | None = None,
        startup_timeout: Duration | None = None,
        ca_file: str | os.PathLike[str] | None = None,
        proxy: str | bool | None = None,
        encoder: Callable[[Any], object] | None = None,
        outgoing_headers: Callable[[], Mapping[str, str]] | None = None,
        outbox: str | None = None,
        around_handler: AroundHandler | None = None,
        on_completed: OnCompleted | None = None,
        on_failed: OnFailed | None = None,
    ) -> None:
        """
        :param url: A load balancer, or several for failover.
        :param key: An access key or token. Default: `SLUICE_KEY`. A function is called for the first request,
            and again whenever the cluster rejects its result.
        :param timeout: How long a request is retried, at most 300 seconds. Default: 60 seconds.
        :param startup_timeout: How long a starting worker waits for its cluster, or `math.inf`. Default:
            `timeout` if you set it, and otherwise ten seconds, because the URL may be wrong.
        :param ca_file: The CA certificates to trust instead of the system's, in PEM format.
        :param proxy: The URL of an HTTP proxy, or `True` to obey `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`.
        :param encoder: Converts an object that JSON lacks, in messages, results and progress. If it returns
            `None` or raises `TypeError`, the built-in encoding applies.
        :param outgoing_headers: Returns headers for each publish, in the caller's context. A message's own
            headers take precedence.
        :param outbox: The name of the outbox, for applications that share a database.
        :param around_handler: Returns a context manager for a message, in which its handler runs. It sees the
            handler's exception, but cannot suppress it. A batch runs within those of all its messages.
        :param on_completed: Called with a message and its handler's result, once the cluster has confirmed
            that the job is completed. It can be an `async def`. A stopping worker waits for it, and its
            exception is logged.
        :param on_failed: Like `on_completed`, with the exception of every failed attempt that the cluster has
            confirmed. `message.is_last_attempt` is true if the job has failed permanently.
        """
        urls = url if isinstance(url, list | tuple) else [url]
        if not urls:
            raise ValueError("Pass at least one URL, such as 'http://127.0.0.1:8080'")
        for name, function in (("encoder", encoder), ("outgoing_headers", outgoing_headers)):
            if function is not None and (not callable(function) or is_async(function)):
                raise TypeError(f"{name} must be a synchronous function, not {function!r}")
        if isinstance(encoder, type) and hasattr(encoder, "default"):
            raise TypeError(f"encoder must be a function, such as {encoder.__name__}().default")
        self._encoding = Encoding(encoder)
        self._outgoing_headers = outgoing_headers or dict
        self._endpoints = [Endpoint(one, ca_file, proxy) for one in urls]
        seconds = 60 if timeout is None else to_seconds(timeout, "timeout", 0.001, _TIMEOUT_SECONDS_MAX)
        startup = _STARTUP_SECONDS if timeout is None else seconds
        if startup_timeout is not None:
            startup = to_seconds(startup_timeout, "startup_timeout", 0.001, math.inf)
        self._around_handler = check_hook(around_handler)
        self._callbacks = check_callbacks(on_completed, on_failed)
        self._requests = Requests(self._endpoints, AccessKey(key), seconds, startup, self._encoding)
        self._outbox = Outbox(None if outbox is None else checks.resource_name(outbox, "outbox"))
        self._workers: set[Worker] = set()
        self._is_closed = False

    def __repr__(self) -> str:
        return f"Sluice({[endpoint.url for endpoint in self._endpoints]})"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def publish(
        self,
        topic: str,
        value: object,
        *,
        transaction: object = _NO_TRANSACTION,
        **options: Unpack[PublishOptions],
    ) -> Receipt:
        """
        Returns once the message is stored. `str` and `bytes` are sent unchanged, and other values as JSON.

        With a connection, cursor or session of psycopg, Django or SQLAlchemy as `transaction`, it inserts
        into the outbox instead. If that fails, the rest of the transaction can still commit.
        """
        message = OutgoingMessage(encode_value(value, self._encoding), **options)
        return self.publish_all(topic, [message], transaction=transaction)[0]

    def publish_all(
        self, topic: str, messages: Iterable[object], *, transaction: object = _NO_TRANSACTION
    ) -> list[Receipt]:
        """
        Publishes values or `OutgoingMessage`s in order, in as few requests as possible.

        It reads and checks all of them first. A failure after the first request is a `PartialPublishError`.
        """
        outgoing = self._prepare(topic, messages)
        if transaction is _NO_TRANSACTION:
            return publish(self._open_requests(), topic, outgoing)
        statements, receipts = self._outbox.inserts(topic, outgoing)
        write(transaction, statements)
        return receipts

    async def publish_async(
        self,
        topic: str,
        value: object,
        *,
        transaction: object = _NO_TRANSACTION,
        **options: Unpack[PublishOptions],
    ) -> Receipt:
        """
        Like `publish`. A `transaction` is an async connection or session of psycopg, asyncpg or SQLAlchemy.

        A cancellation ends the retries, but the message may be stored, or be part of the transaction.
        """
        message = OutgoingMessage(encode_value(value, self._encoding), **options)
        return (await self.publish_all_async(topic, [message], transaction=transaction))[0]

    async def publish_all_async(
        self, topic: str, messages: Iterable[object], *, transaction: object = _NO_TRANSACTION
    ) -> list[Receipt]:
        """Like `publish_all`, in the manner of `publish_async`."""
        outgoing = self._prepare(topic, messages)
        if transaction is _NO_TRANSACTION:
            send = functools.partial(publish, self._open_requests(), topic, outgoing)
            return await self._requests.write_threads.run(send, self._requests.timeout)
        statements, receipts = self._outbox.inserts(topic, outgoing)
        await write_async(transaction, statements)
        return receipts

    def cancel(
        self, topic: str, schedule_id: str | UUID, *, transaction: object = _NO_TRANSACTION
    ) -> bool | None:
        """
        Cancels the delayed message that has this name (`schedule_id`).

        Returns whether one was waiting, or `None` with a `transaction`.
        """
        checks.resource_name(topic, "topic")
        schedule_id = checks.schedule_id(schedule_id, "schedule_id")
        if transaction is _NO_TRANSACTION:
            return self._cancel(topic, schedule_id, None)
        write(transaction, self._outbox.cancellation(topic, schedule_id))
        return None

    async def cancel_async(
        self, topic: str, schedule_id: str | UUID, *, transaction: object = _NO_TRANSACTION
    ) -> bool | None:
        """Like `cancel`, in the manner of `publish_async`."""
        checks.resource_name(topic, "topic")
        schedule_id = checks.schedule_id(schedule_id, "schedule_id")
        if transaction is _NO_TRANSACTION:
            send = functools.partial(self._cancel, topic, schedule_id)
            return await self._requests.write_threads.run(send, self._requests.timeout)
        await write_async(transaction, self._outbox.cancellation(topic, schedule_id))
        return None

    def create_topic(self, topic: str, **options: Unpack[TopicOptions]) -> bool:
        """Returns false if the topic exists. It then gets the options that were never set."""
        return create_topic(self._open_requests(), topic, options)

    def schedule(
        self, topic: str, schedule_id: str | UUID, value: object, **options: Unpack[ScheduleOptions]
    ) -> Schedule:
        """Publishes `value` at each tick of `cron` or `every`. It is idempotent, so call it at startup."""
        editor = ScheduleEditor(self._open_requests(), topic, schedule_id)
        return editor.set(encode_value(value, self._encoding), options)

    def schedules(self, topic: str, schedule_id: str | UUID | None = None) -> list[ScheduleInfo]:
        """Lists a topic's schedules by id, with their values and options, or only the one with this id."""
        return list_schedules(self._open_requests(), topic, schedule_id)

    def unschedule(self, topic: str, schedule_id: str | UUID) -> bool:
        """Deletes a schedule. Returns whether it existed."""
        return ScheduleEditor(self._open_requests(), topic, schedule_id).delete()

    def pause_schedule(self, topic: str, schedule_id: str | UUID) -> Schedule:
        """Stops the ticks until `resume_schedule`, even if the schedule is set again."""
        return ScheduleEditor(self._open_requests(), topic, schedule_id).switch("pause")

    def resume_schedule(self, topic: str, schedule_id: str | UUID) -> Schedule:
        """Continues with the next regular tick. The ticks of the pause are dropped."""
        return ScheduleEditor(self._open_requests(), topic, schedule_id).switch("resume")

    def work(self, topic: str, handler: Callable[[Message], object], **options: Unpack[WorkOptions]) -> None:
        """
        Calls the handler for each message. Returning acknowledges the message, and raising fails the attempt.

        It blocks until `close`, the option `stop`, or in the main thread SIGTERM or SIGINT, and then waits
        for the running handlers. A second signal ends that wait.
        """
        self._work(check_work_options(topic, options, None), handler)

    def work_batch(
        self,
        topic: str,
        handler: Callable[[list[Message]], object],
        *,
        batch_size: int = 100,
        **options: Unpack[WorkOptions],
    ) -> None:
        """
        Like `work`, for up to `batch_size` messages in a call. It does not wait for a batch to fill.

        The handler can return a list with one result per message, in which an exception fails that message.
        """
        self._work(check_work_options(topic, options, _check_batch_size(batch_size, "batch_size")), handler)

    async def work_async(
        self, topic: str, handler: Callable[[Message], Awaitable[object]], **options: Unpack[WorkOptions]
    ) -> None:
        """Like `work`, with handlers on the running event loop. It handles no signals: cancel it instead."""
        await self._work_async(check_work_options(topic, options, None), handler)

    async def work_batch_async(
        self,
        topic: str,
        handler: Callable[[list[Message]], Awaitable[object]],
        *,
        batch_size: int = 100,
        **options: Unpack[WorkOptions],
    ) -> None:
        """Like `work_batch`, in the manner of `work_async`."""
        size = _check_batch_size(batch_size, "batch_size")
        await self._work_async(check_work_options(topic, options, size), handler)

    def handler(self, topic: str, **options: Unpack[WorkOptions]) -> Callable[[_Single], _Single]:
        """
        A decorator that registers a handler for `python -m sluice worker`, and returns it unchanged.

        `concurrency` limits how many of the command's processes it occupies. Default: all of them.
        """
        return self._register(topic, options, None)

    def batch_handler(
        self, topic: str, *, batch_size: int = 100, **options: Unpack[WorkOptions]
    ) -> Callable[[_Batch], _Batch]:
        """Like `handler`, for the handlers of `work_batch`."""
        return self._register(topic, options, _check_batch_size(batch_size, "batch_size"))

    def job(
        self, reference: Receipt | Message | str, *, topic: str | None = None, group: str | None = None
    ) -> Job:
        """
        Refers to a job by its receipt, message or id, without a request. `key:<dedup key>` and tickets need a
        `topic`.

        The `group` defaults to the message's group, the receipt's `dedup_group`, or else to `workers`.
        """
        return locate_job(self._open_requests(), reference, topic, group)

    def request(
        self, method: Literal["GET", "POST", "PUT", "PATCH", "DELETE"], path: str, body: object = None
    ) -> dict[str, Any]:
        """Sends any request of the HTTP API. Only a GET is retried after it may have taken effect."""
        checks.one_of("GET", "POST", "PUT", "PATCH", "DELETE")(method, "method")
        if not re.fullmatch(r"/[!-~]*", checks.text(path, "path")):
            raise ValueError(f"path must begin with a slash and be percent-encoded, but it is {path!r}")
        encoded = None if body is None else to_json(body, "body")
        return self._open_requests().send(method, path, encoded, is_repeatable=method == "GET")

    def close(self, timeout: Duration | None = None) -> None:
        """
        Stops the workers, and waits for their handlers, which can still publish. After `timeout`, they are
        interrupted. In a handler, or on an event loop, it does not wait.
        """
        seconds = None if timeout is None else to_seconds(timeout, "timeout")
        self._is_closed = True
        workers = self._own_workers()
        for worker in workers:
            worker.stop(seconds)
        thread = threading.current_thread()
        if not (is_on_event_loop() or any(thread in worker.threads for worker in workers)):
            for worker in workers:
                worker.ended.wait()
        self._close_requests_if_unused()

    def _register(self, topic: str, options: WorkOptions, batch_size: int | None) -> Callable[[Any], Any]:
        settings = check_work_options(topic, options, batch_size)
        if settings.stop is not None:
            raise TypeError("A registered handler has no option 'stop'. Stop the command with SIGTERM.")

        def register(handler: Handler) -> Handler:
            hooked = with_hook(handler, self._around_handler)
            name = f"{topic} (group {settings.group}) at {self._endpoints[0].url}"
            limit = options.get("concurrency")
            registrations.append(
                Registration(
                    name,
                    self._requests,
                    settings,
                    hooked,
                    is_async(hooked),
                    limit,
                    handler,
                    options,
                    self._work,
                    self._callbacks,
                )
            )
            return handler

        return register

    def _work(self, settings: WorkerSettings, handler: Handler, place: PlaceHandler | None = None) -> None:
        if is_on_event_loop():
            raise RuntimeError("This would block the running event loop. Use work_async or work_batch_async.")
        handler = with_hook(handler, self._around_handler)
        place = place or functools.partial(in_this_process, contexts=JobContexts())
        runner = place(handler, settings.concurrency)
        self._run(self._add(Worker(self._requests, settings, runner, self._callbacks)))

    async def _work_async(self, settings: WorkerSettings, handler: Handler) -> None:
        if not is_async(handler):
            raise TypeError(f"The handler must be an async def, not {handler!r}")
        handler = with_hook(handler, self._around_handler)
        connections = await AsyncConnections.for_caller()
        loop = asyncio.get_running_loop()
        runner = in_this_process(handler, settings.concurrency, JobContexts(), loop, connections)
        worker = self._add(Worker(self._requests, settings, runner, self._callbacks))
        await run_in_thread(lambda: self._run(worker), worker.stop)

    def _add(self, worker: Worker) -> Worker:
        # In this order, a concurrent `close` either finds the worker or is noticed.
        self._workers.add(worker)
        if self._is_closed:
            self._workers.discard(worker)
            worker.ended.set()
            self._close_requests_if_unused()
            raise _closed()
        return worker

    def _run(self, worker: Worker) -> None:
        try:
            worker.run()
        finally:
            self._workers.discard(worker)
            self._close_requests_if_unused()

    def _prepare(self, topic: str, messages: Iterable[object]) -> list[OutgoingMessage]:
        checks.resource_name(topic, "topic")
        # A pydantic model is iterable too.
        if isinstance(messages, str | bytes | bytearray | memoryview | Mapping) or hasattr(
            messages, "model_dump"
        ):
            raise TypeError(f"messages must be an iterable of messages, not one {type(messages).__name__}")
        headers = check_headers(self._outgoing_headers(), "the result of outgoing_headers")
        return [prepare(item, self._encoding, headers) for item in messages]

    def _cancel(self, topic: str, schedule_id: str, interrupt: Interrupt | None) -> bool:
        path = f"/topics/{topic}/scheduled/{quote(schedule_id, safe='')}"
        return bool(self._open_requests().send("DELETE", path, interrupt=interrupt)["cancelled"])

    def _own_workers(self) -> list[Worker]:
        """A forked process has none of its parent's threads."""
        return [worker for worker in self._workers.copy() if worker.pid == os.getpid()]

    def _has_ended(self) -> bool:
        return self._is_closed and all(worker.ended.is_set() for worker in self._own_workers())

    def _close_requests_if_unused(self) -> None:
        if self._has_ended():
            self._requests.close()

    def _open_requests(self) -> Requests:
        if self._has_ended():
            raise _closed()
        return self._requests


def _closed() -> SluiceError:
    return SluiceError("CLOSED", "The client is closed.")
