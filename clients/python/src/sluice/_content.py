from __future__ import annotations

import builtins
import json
from abc import ABC, abstractmethod
from base64 import b64decode
from collections.abc import Mapping
from typing import Any

from ._errors import SluiceError


class Content(ABC):
    """The value, key and headers of a job's message."""

    __slots__ = ("_fields",)
    _fields: Mapping[str, Any]

    @property
    @abstractmethod
    def job_id(self) -> str: ...

    @property
    def text(self) -> str:
        """The value as a string. Raises INVALID_MESSAGE if it is not UTF-8."""
        if "message" not in self._fields:
            raise SluiceError("INVALID_MESSAGE", f"Job {self.job_id} is not UTF-8. Read its bytes instead.")
        return str(self._fields["message"])

    @property
    def bytes(self) -> builtins.bytes:
        return self.text.encode() if "message" in self._fields else b64decode(self._fields["message_base64"])

    def json(self) -> Any:
        """Parses the value. Raises INVALID_MESSAGE if it is not JSON."""
        try:
            return json.loads(self.text)
        except ValueError as error:
            raise SluiceError("INVALID_MESSAGE", f"Job {self.job_id} is not JSON: {error}") from error

    @property
    def key(self) -> str | builtins.bytes | None:
        """The message key. It is `bytes` only if it is not UTF-8."""
        encoded = self._fields.get("key_base64")
        return self._fields.get("key") if encoded is None else b64decode(encoded)

    @property
    def headers(self) -> Mapping[str, str]:
        return self._fields.get("headers") or {}

    @property
    def dedup_key(self) -> str | None:
        return self._fields.get("dedup_key")

    @property
    def is_tombstone(self) -> bool:
        """Whether the value is null, which deletes its key from a compacted topic."""
        return bool(self._fields.get("tombstone"))
