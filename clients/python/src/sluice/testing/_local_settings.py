"""Ends PostgreSQL's `SET LOCAL` as a commit does, within a transaction that continues."""

from __future__ import annotations

import re
from typing import Any

_SET_LOCAL = re.compile(r'\bSET\s+LOCAL\s+(TIME\s+ZONE\b|[\w."]+)', re.IGNORECASE)
_SET_CONFIG = re.compile(
    r"""\bset_config\s*\(\s*'([\w.]+)'[\w:\s]*,  # the name
    (?:'[^']*'|\([^()]*\)|[^,()'])*,             # the value
    \s*'?t(?:rue)?\b""",
    re.IGNORECASE | re.VERBOSE,
)
_ALIASES = {"schema": "search_path"}
_RESTORE = "SELECT set_config(%s, %s, true) WHERE current_setting(%s, true) IS DISTINCT FROM %s"


class LocalSettings:
    """PostgreSQL does not list custom settings, so their names are taken from the job's statements."""

    def __init__(self, connection: Any) -> None:
        self._connection = connection
        self._earlier: dict[str, str | None] = {}

    def remember(self, sql: object, parameters: object) -> None:
        """Call it before the statement runs."""
        if self._connection.vendor != "postgresql":
            return
        for name in self._names(sql, parameters) - self._earlier.keys():
            with self._connection.wrap_database_errors, self._connection.connection.cursor() as cursor:
                cursor.execute("SELECT current_setting(%s, true)", [name])
                [self._earlier[name]] = cursor.fetchone()

    def restore(self) -> None:
        for name, value in self._earlier.items():
            with self._connection.connection.cursor() as cursor:
                cursor.execute(_RESTORE, [name, value, name, value])
        self.forget()

    def forget(self) -> None:
        self._earlier.clear()

    def _names(self, sql: object, parameters: object) -> set[str]:
        # A statement that is composed with psycopg's `sql` module is not a string.
        text = str(sql.as_string(self._connection.connection) if hasattr(sql, "as_string") else sql)
        if parameters and "set_config" in text.lower():
            text = self._connection.ops.compose_sql(text, parameters)
        found = [*_SET_LOCAL.findall(text), *_SET_CONFIG.findall(text)]
        names = {re.sub(r'[\s"]', "", name).lower() for name in found}
        return {_ALIASES.get(name, name) for name in names}
