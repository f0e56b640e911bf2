# mypy: disable-error-code="import-untyped, misc"
import sys
from argparse import ArgumentParser
from typing import Any

from django.core.checks import run_checks
from django.core.management.base import BaseCommand

from sluice._django_jobs import job_modules
from sluice._processes.application import Application, load
from sluice._processes.child_main import is_child
from sluice._processes.command import run
from sluice._processes.options import DESCRIPTION, add_options
from sluice._processes.script import Script


class Command(BaseCommand):
    help = DESCRIPTION

    def add_arguments(self, parser: ArgumentParser) -> None:
        text = "a module to import (default: the jobs module of each installed app)"
        parser.add_argument("modules", nargs="*", metavar="module", help=text)
        add_options(parser)

    def execute(self, *args: Any, **options: Any) -> Any:
        # This precedes the system checks, which import the views, and with them other modules' handlers.
        self._modules = options["modules"] or job_modules()
        self._handlers = load(self._modules)
        return super().execute(*args, **options)

    def check(self, *args: Any, **options: Any) -> None:
        if is_child():
            # It needs their imports, but the supervisor has printed their warnings.
            run_checks()
        else:
            super().check(*args, **options)

    def handle(self, **options: Any) -> None:
        application = Application(self._modules, Script.with_argument(self.__module__.rpartition(".")[2]))
        if code := run(application, self._handlers, options):
            sys.exit(code)
