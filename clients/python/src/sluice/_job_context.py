from __future__ import annotations

import decimal
from contextvars import Context


class JobContexts:
    """
    Creates the context of each job. A copied one would share mutable values, such as Sentry's scope.

    It keeps only the `decimal` settings of the code that starts the worker, because they decide results.
    """

    def __init__(self) -> None:
        self._decimal = decimal.getcontext().copy()
        self._decimal.clear_flags()

    def create(self) -> Context:
        context = Context()
        context.run(decimal.setcontext, self._decimal.copy())
        return context
