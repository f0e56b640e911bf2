"""Loads the application, in the supervisor and in each child."""

from __future__ import annotations

import io
import logging
import os
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from importlib import import_module

from .._django_connections import after_job, is_in_transaction
from .._errors import log
from .._registry import Registration, registrations
from .script import Script


@dataclass(frozen=True, slots=True)
class Application:
    modules: Sequence[str]
    script: Script | None = None


def load(modules: Sequence[str]) -> dict[str, Registration]:
    if isinstance(sys.stdout, io.TextIOWrapper):
        # A killed process would lose its buffered output.
        sys.stdout.reconfigure(line_buffering=True)
    if os.environ.get("DJANGO_SETTINGS_MODULE") and not import_module("django.apps").apps.ready:
        import_module("django").setup()
    for module in modules:
        import_module(module)
    if not is_in_transaction():
        after_job()
    if not log.hasHandlers():
        logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s [%(process)d] %(message)s")

    by_name: dict[str, Registration] = {}
    for one in registrations:
        if by_name.setdefault(one.name, one) is not one:
            sys.exit(f"Two handlers would share the jobs of {one.name}. Give each its own group.")
    if not by_name:
        sys.exit(f"The modules {list(modules)} have no handler. Decorate one with @sluice.handler(topic).")
    return by_name
