from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ._clock import monotonic
from ._delivery import Delivery
from ._errors import SluiceError, log, log_warnings
from ._interrupt import Interrupt
from ._json import to_json
from ._requests import Requests
from ._work_options import WorkerSettings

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
        """Whether a fetch should have `starts_at_once` if that is true."""
        return self._warned_at is not None or self.max_stalls == 0

    @property
    def expects_fragile(self) -> bool:
        """Whether a crash could dead-letter the messages that the worker receives next."""
        return self.promises_starts or (self.max_stalls is None and self.max_deliveries == 1)

    def is_exhausted(self, delivery: Delivery) -> bool:
        """Whether the job has no attempt left. The group's limit may have changed since the delivery."""
        limit: int = delivery.fields.get("max_deliveries", self.max_deliveries)
        return delivery.count >= limit

    def survives_expiry(self, delivery: Delivery) -> bool:
        """Whether the job is redelivered if its lease expires."""
        stalls_left: int | None = delivery.fields.get("stalls_left")
        return not self.is_exhausted(delivery) if stalls_left is None else stalls_left > 0

    def update(self, fetched: Mapping[str, Any]) -> None:
        """Adapts to the response of a fetch."""
        self.lease = fetched.get("lease_ms", self.lease * 1000) / 1000
        self.max_deliveries = fetched.get("max_deliveries", self.max_deliveries)
        # A failed recall reports no settings.
        if "max_deliveries" in fetched:
            self.max_stalls = fetched.get("max_stalls")
        if fetched.get("avoid_prefetch"):
            self._warned_at = monotonic()
        elif self._warned_at is not None and monotonic() - self._warned_at >= _AVOID_PREFETCH_SECONDS:
            self._warned_at = None

    def register(self, interrupt: Interrupt) -> None:
        """Joins the group. Creates it and the topic if they do not exist."""
        if self.settings.group_fields and "order" not in self.settings.group_fields:
            # The registration would change the group's settings before its order is known.
            self._check_order(self._existing_settings(interrupt))
        response = self._join(interrupt)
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

    def _existing_settings(self, interrupt: Interrupt) -> Mapping[str, Any]:
        try:
            # Unlike the lookup of the group, this waits for a cluster that is still starting.
            self._send_at_startup("GET", f"/topics/{self.settings.topic}", None, interrupt)
        except SluiceError as error:
            if error.code in ("TOPIC_NOT_FOUND", "FORBIDDEN"):
                return {}
            raise
        start = self.settings.group_fields.get("start")
        own = self._settings_of(self.settings.group, interrupt)
        # A new group inherits the order of the group that it replaces.
        return self._settings_of(start["group"], interrupt) if not own and isinstance(start, Mapping) else own

    def _settings_of(self, name: str, interrupt: Interrupt) -> Mapping[str, Any]:
        path = f"/groups/{name}"
        try:
            group = self.requests.send("GET", path, timeout=_GROUP_LOOKUP_SECONDS, interrupt=interrupt)
        except SluiceError:
            # The group is new, the access key lacks the scope `view`, or a partition is unavailable.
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
