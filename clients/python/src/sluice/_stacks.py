from __future__ import annotations

import asyncio
import itertools
import os
import sys
import traceback
from collections.abc import Iterator
from types import FrameType
from typing import Any

_PACKAGE = os.path.dirname(__file__) + os.sep
_RUNNERS = f"{_PACKAGE}_runners.py"


def stack_of(thread_id: int, task: asyncio.Task[Any] | None) -> str:
    """Formats the frames of a handler that another thread runs. It is empty if the handler has ended."""
    coroutine: Any = task and task.get_coro()
    if coroutine is not None and not coroutine.cr_running:
        frames = traceback.StackSummary.extract(_awaited_frames(coroutine))
    elif (frame := sys._current_frames().get(thread_id)) is not None:
        frames = traceback.extract_stack(frame)
    else:
        return ""
    start = max((at + 1 for at, one in enumerate(frames) if one.filename == _RUNNERS), default=len(frames))
    own = itertools.dropwhile(lambda one: one.filename.startswith(_PACKAGE), frames[start:])
    return "".join(traceback.format_list(list(own)))


def _awaited_frames(coroutine: Any) -> Iterator[tuple[FrameType, int]]:
    while (frame := getattr(coroutine, "cr_frame", None)) is not None:
        yield frame, frame.f_lineno
        coroutine = coroutine.cr_await
