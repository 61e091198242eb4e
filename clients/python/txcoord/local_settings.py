# SPDX-License-Identifier: Apache-2.0
"""Ends the local settings of PostgreSQL with a session's transaction that is only a savepoint, as in a called service.

The release of a savepoint keeps them, so the next session would get the role or the tenant of the last one.
"""
import contextlib
import re
from collections.abc import Mapping
from typing import Any

from .block import Link

_SET_LOCAL = re.compile(r'\bset\s+local\s+"?(time\s+zone|session\s+authorization|[\w.]+)', re.IGNORECASE)
_OTHER_NAMES = {"time zone": "timezone", "session authorization": "session_authorization", "schema": "search_path",
                "names": "client_encoding"}
_SET_CONFIG = re.compile(r"\bset_config\s*\(", re.IGNORECASE)
_NAME = re.compile(r"[A-Za-z_][\w.]*", re.ASCII)


def _names_in(sql: str, parameters: Any) -> list[str]:
    """Returns the names of the settings that the statement may change locally, and possibly some other words."""
    names = [_OTHER_NAMES.get(" ".join(name.lower().split()), name) for name in _SET_LOCAL.findall(sql)]
    if _SET_CONFIG.search(sql):
        values = list(parameters.values() if isinstance(parameters, Mapping) else parameters or ())
        if "true" in sql.lower() or any(value is True for value in values):
            names += [value for value in (*sql.split("'")[1::2], *values) if isinstance(value, str)]
    return [name.lower() for name in names if _NAME.fullmatch(name)]


class LocalSettings:
    """Its methods raise the driver's errors."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._earlier: dict[str, str | None] = {}  # in hexadecimal, which needs no quoting

    def before(self, sql: str, parameters: Any) -> None:
        for name in _names_in(sql, parameters):
            if name not in self._earlier and not self._link.has_failed():
                with contextlib.closing(self._link.connection.cursor()) as cursor:
                    cursor.execute(f"SELECT {_value_of(name)}")
                    self._earlier[name], = cursor.fetchone()

    def restoring_statements(self) -> list[str]:
        """Roles come first, because the others may need their rights."""
        ordered = sorted(self._earlier.items(), key=lambda one: (one[0] != "session_authorization", one[0] != "role"))
        return [f"SELECT pg_catalog.set_config('{name}', pg_catalog.convert_from(pg_catalog.decode('{value or ""}', "
                f"'hex'), 'UTF8'), true) WHERE {_value_of(name)} <> '{value or ""}'" for name, value in ordered]


def _value_of(name: str) -> str:
    return f"pg_catalog.encode(pg_catalog.convert_to(pg_catalog.current_setting('{name}', true), 'UTF8'), 'hex')"
