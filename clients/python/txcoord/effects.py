# SPDX-License-Identifier: Apache-2.0
"""Sorts out the statements that plainly write or plainly read.  Only the server can judge the others."""
import re

from .block import Link
from .drivers import POSTGRESQL

START = r"(?:[\s(]|--[^\n]*|/\*.*?\*/)*+"
_CHANGE = r"(?:insert|update|delete|merge|replace|truncate)\b(?!\s*\()"
FLAGS: re.RegexFlag = re.IGNORECASE | re.DOTALL

_WRITES = re.compile(rf"{START}(?:{_CHANGE}|copy\s[^;]*\sfrom\s+stdin\b|with\b.*[()]\s*{_CHANGE})", FLAGS)
_READS = re.compile(START + r"(?:select|with|values|table|show|describe|explain|set(?!\s+statement)|reset|use|begin|"
                    r"start|savepoint|release|rollback|commit|listen|unlisten)\b", FLAGS)
_MAY_HIDE_A_WRITE = re.compile(rf"(?<!for\s)(?<!key\s)\b(?:{_CHANGE}|into\b)|;\s*\S", FLAGS)
_LOCKS = re.compile(r"\bfor\s+(?:update|share|no\s+key|key)\b|\block\s+in\b", FLAGS)
_CALL = re.compile(r"(\w+)[\"`]?\s*\(")
# These words before a parenthesis need no question to the server.
_NO_ROUTINES = {"and", "any", "as", "avg", "cast", "coalesce", "count", "exists", "from", "in", "join", "max", "min",
                "not", "now", "on", "or", "over", "select", "sum", "using", "where"}

_FUNCTIONS_OF_POSTGRESQL = ("SELECT 1 FROM pg_catalog.pg_proc WHERE provolatile = 'v' AND pronamespace <> "
                            "'pg_catalog'::pg_catalog.regnamespace AND pg_catalog.lower(proname) IN ({})")
_FUNCTIONS_OF_MARIADB = "SELECT 1 FROM information_schema.routines WHERE LOWER(routine_name) IN ({})"


def plainly_writes(sql: str) -> bool:
    return bool(_WRITES.match(sql))


def may_lock(sql: str) -> bool:
    """False only for a read that has no clause and no function which could lock or write."""
    if not _READS.match(sql) or _MAY_HIDE_A_WRITE.search(sql) or _LOCKS.search(sql):
        return True
    return any(name.lower() not in _NO_ROUTINES for name in _CALL.findall(sql))


def plainly_reads(link: Link, sql: str) -> bool:
    """Asks the server whether the text names a stored function that could write.  Raises the driver's errors."""
    if not _READS.match(sql) or _MAY_HIDE_A_WRITE.search(sql):
        return False
    names = {name.lower() for name in _CALL.findall(sql)} - _NO_ROUTINES
    question = _FUNCTIONS_OF_POSTGRESQL if link.dialect == POSTGRESQL else _FUNCTIONS_OF_MARIADB
    return not names or not link.run(question.format(", ".join(f"'{name}'" for name in sorted(names))))
