"""The clock of leases and timeouts, which keeps pace with the cluster while a test freezes or moves time."""

import functools
import sys
import time
from collections.abc import Callable

# freezegun replaces `time.monotonic`, perhaps before this import, and every module attribute that equals it.
monotonic: Callable[[], float] = functools.partial(
    getattr(sys.modules.get("freezegun.api"), "real_monotonic", time.monotonic)  # noqa: TID251
)
