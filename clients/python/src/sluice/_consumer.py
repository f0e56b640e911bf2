from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal

from ._clock import monotonic
from ._delivery import Delivery
from ._errors import SluiceError, log, log_warnings
from ._interrupt import Interrupt
from ._json import to_json
from ._requests import Requests
from ._work_options import WorkerSettings

_FEATURE_LEVEL = 7
_GROUP_LOOKUP_SECONDS = 10
#: How long a worker does not prefetch after a response with `avoid_prefetch`.
_AVOID_PREFETCH_SECONDS = 5


class Consumer:
    """A worker's registration in its consumer group."""

    def __init__(self, requests: Requests, settings: WorkerSettings) -> None:
        self.requests = requests
        self.settings = settings
        #: The fields that name the consumer in a request. Empty until it is registered.
        self.identity: Mapping[str, object] = {}
        #: The group's lease duration in seconds, and its limits, from the latest response.
        self.lease = 30.0
        self.max_deliveries = 0
        self.max_stalls: int | None = None
        self.is_time_ordered = False
        #: The monotonic time of a recent response with `avoid_prefetch`. Only a later response clears it.
        self._warned_at: float | None = None

    @property
    def promises_starts(self) -> bool:
        """Whether a fetch should have `starts_at_once` if that is true. An older cluster would reject it."""
        return self._warned_at is not None or self.max_stalls == 0

    @property
    def expects_fragile(self) -> bool:
        """Whether a crash could dead-letter the messages that the worker receives next."""
        return self.promises_starts or (self.max_stalls is None and self.max_deliveries == 1)

    def is_exhausted(self, delivery: Delivery) -> bool:
        """Whether the job has no attempt left. The group's limit may have changed since the delivery."""
        limit: int = delivery.fields.get("max_deliveries", self.max_deliveries)
        return delivery.count >= limit

    def expiry_cost(self, delivery: Delivery) -> Literal["attempt", "stall", "failure", "stall-or-failure"]:
        """What the expiry of the lease would cost the job. Only a cluster of 0.9.0 can leave it open."""
        if "stalls_left" in delivery.fields:
            return "stall" if delivery.fields["stalls_left"] > 0 else "failure"
        if delivery.max_stalls is None:
            return "failure" if self.is_exhausted(delivery) else "attempt"
        if delivery.max_stalls == 0 or delivery.fields.get("last_attempt"):
            return "failure"
        return "stall-or-failure" if delivery.may_be_fragile else "stall"

    def update(self, fetched: Mapping[str, Any]) -> None:
        """Adapts to the response of a fetch."""
        self.lease = fetched.get("lease_ms", self.lease * 1000) / 1000
        self.max_deliveries = fetched.get("max_deliveries", self.max_deliveries)
        if "max_deliveries" in fetched:
            self.max_stalls = fetched.get("max_stalls")
        if fetched.get("avoid_prefetch"):
            self._warned_at = monotonic()
        elif self._warned_at is not None and monotonic() - self._warned_at >= _AVOID_PREFETCH_SECONDS:
            self._warned_at = None

    def register(self, interrupt: Interrupt) -> None:
        """Joins the group. Creates it and the topic if they do not exist."""
        self._check_cluster(interrupt)
        response = self._join(interrupt)
        if "topic_lineage" not in response:
            raise _unsupported("The Python client")
        if "filter" in self.settings.group_fields and "filter" not in response["settings"]:
            raise _unsupported("A filter")
        self._check_order(response["settings"])
        log_warnings(response)
        self.identity = {"consumer_id": response["consumer_id"], "topic_name": self.settings.topic}
        self.lease = response["settings"]["lease_ms"] / 1000
        self.max_deliveries = response["settings"]["deliveries_max"]
        self.max_stalls = response["settings"].get("max_stalls")
        self.is_time_ordered = response["settings"].get("order") == "time"

    def _send_at_startup(
        self, method: str, path: str, body: bytes | None, interrupt: Interrupt
    ) -> Mapping[str, Any]:
        timeout = self.requests.registration_timeout
        return self.requests.send(method, path, body, timeout=timeout, interrupt=interrupt)

    def _check_cluster(self, interrupt: Interrupt) -> None:
        """Rejects what it can before the registration changes the group's settings."""
        try:
            cluster = self._send_at_startup("GET", "/settings", None, interrupt)
        except SluiceError as error:
            # A worker does not need the scope `view`.
            if error.code == "FORBIDDEN":
                return
            raise
        if cluster.get("feature_level", 0) < _FEATURE_LEVEL:
            raise _unsupported("The Python client")
        if self.settings.group_fields and "order" not in self.settings.group_fields:
            self._check_order(self._existing_settings(interrupt))

    def _existing_settings(self, interrupt: Interrupt) -> Mapping[str, Any]:
        path = f"/groups/{self.settings.group}"
        try:
            group = self.requests.send("GET", path, timeout=_GROUP_LOOKUP_SECONDS, interrupt=interrupt)
        except SluiceError:
            # The group is new, or its lag is unknown because a partition is unavailable.
            return {}
        return next((one["settings"] for one in group["topics"] if one["topic"] == self.settings.topic), {})

    def _check_order(self, group_settings: Mapping[str, Any]) -> None:
        if group_settings.get("order") == "partition":
            raise SluiceError(
                "GROUP_MISMATCH",
                f"The group {self.settings.group} has order 'partition', which the Python client does not "
                "support. Use another group.",
            )

    def _join(self, interrupt: Interrupt) -> Mapping[str, Any]:
        settings = self.settings
        body = {"topic_name": settings.topic, "group": settings.group, "ack": "each", **settings.group_fields}
        start = settings.group_fields.get("start")
        is_takeover = isinstance(start, Mapping)
        may_create = not is_takeover and start != "kafka"
        while True:
            try:
                return self._send_at_startup("POST", "/consumer/register", to_json(body), interrupt)
            except SluiceError as error:
                if error.code == "GROUP_NOT_EMPTY" and is_takeover:
                    log.warning("%s The worker waits for that.", error.message)
                    interrupt.sleep(1)
                elif error.code == "TOPIC_NOT_FOUND" and may_create:
                    may_create = False
                    self._create_topic(interrupt)
                elif error.code == "INVALID_REQUEST" and error.message.startswith('unknown field "filter"'):
                    raise _unsupported("A filter") from error
                elif error.code == "INVALID_REQUEST" and error.response.get("field") == "max_stalls":
                    raise _unsupported("max_stalls", "0.9.0") from error
                else:
                    raise

    def _create_topic(self, interrupt: Interrupt) -> None:
        topic = self.settings.topic
        try:
            self._send_at_startup("POST", "/topics", to_json({"topic_name": topic}), interrupt)
        except SluiceError as error:
            if error.code == "FORBIDDEN":
                text = f"The topic {topic} does not exist, and creating it needs the scope admin:{topic}."
                raise SluiceError("FORBIDDEN", text, response=error.response) from error
            if error.code != "TOPIC_EXISTS":
                raise


def _unsupported(subject: str, version: str = "0.6.0") -> SluiceError:
    text = f"{subject} needs Sluice {version} or later, at its feature level. Upgrade the cluster."
    return SluiceError("UNSUPPORTED_VERSION", text)
