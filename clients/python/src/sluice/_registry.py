"""The handlers that the application has registered for the worker command."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from ._outcome_hooks import OutcomeCallbacks
from ._requests import Requests
from ._runners import Handler, PlaceHandler
from ._work_options import WorkerSettings, WorkOptions

Work = Callable[[WorkerSettings, Handler, PlaceHandler], None]


@dataclass(frozen=True, slots=True)
class Registration:
    #: Identifies the handler in every process, whatever the order of imports.
    name: str
    requests: Requests
    settings: WorkerSettings
    handler: Handler
    is_async: bool
    processes_max: int | None
    #: The function and the options as the decorator received them.
    decorated: Handler
    options: WorkOptions
    #: Runs a worker of the client that has registered it.
    work: Work
    callbacks: OutcomeCallbacks | None

    @property
    def signature(self) -> tuple[str, int | None, bool]:
        """What the supervisor and a child must agree on, although the code on disk can change."""
        return self.name, self.settings.batch_size, self.is_async


registrations: list[Registration] = []
