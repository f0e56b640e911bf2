from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime


@dataclass(frozen=True, slots=True)
class Receipt:
    """The result of a publish. A delayed or outbox message has no position yet."""

    topic: str
    job_id: str
    partition: str | None = None
    offset: int | None = None
    deliver_at: datetime | None = None
    #: Whether the `dedup_key` was taken, so that this is the original's receipt. Never set by the outbox.
    duplicate: bool = False
    #: The `dedup_group`, in which `Sluice.job` looks for the job.
    group: str | None = None
