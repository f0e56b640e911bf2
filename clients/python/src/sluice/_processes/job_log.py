from __future__ import annotations

import logging

from .._delivery import Delivery

LOGGER_NAME = "sluice.jobs"


def log_attempt(delivery: Delivery, pid: int, seconds: float) -> None:
    text = "Attempt %d at job %s took %.3f s in process %d, and %s"
    logging.getLogger(LOGGER_NAME).info(
        text, delivery.count, delivery.job_id, seconds, pid, _outcome(delivery)
    )


def _outcome(delivery: Delivery) -> str:
    settlement = delivery.settlement
    if settlement is None:
        return "lost its lease."
    if settlement.action == "ack":
        return "succeeded."
    if delivery.stop_reason == "cancelled":
        return "was cancelled."
    if settlement.action == "release":
        return "was released."
    if settlement.action == "extend":
        return "stalled."
    # An error can contain line breaks.
    return "failed." if settlement.error is None else f"failed: {settlement.error!r}"
