from __future__ import annotations

import runpy
import sys
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Script:
    """The program that has started the command, such as manage.py. Each child runs it for its set-up."""

    argv: list[str]
    path: str
    #: Set if it was started with `python -m`.
    module: str | None

    @classmethod
    def with_argument(cls, command: str) -> Script | None:
        """Returns `None` unless the user has named the command, because another program could do anything."""
        main = sys.modules["__main__"]
        # The program may have removed its own options from `sys.argv`.
        typed = sys.orig_argv[1:]
        argv = typed[typed.index(sys.argv[0]) :] if sys.argv[0] in typed else list(sys.argv)
        path = getattr(main, "__file__", None)
        if path is None or command not in argv[1:]:
            return None
        return cls(argv, path, getattr(main.__spec__, "name", None))

    def run(self) -> None:
        sys.argv = list(self.argv)
        if self.module is None:
            runpy.run_path(self.path, run_name="__main__")
        else:
            runpy.run_module(self.module, run_name="__main__", alter_sys=True)
