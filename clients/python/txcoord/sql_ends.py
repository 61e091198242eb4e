# SPDX-License-Identifier: Apache-2.0
"""Finds the statements that would end a transaction in a text of PostgreSQL's SQL."""
import re
from collections.abc import Iterator

# Most texts fail this test, and need not be read.
_MAY_END = r"\s*(?:commit|end|rollback|abort|prepare|--|/\*)"
_FIRST, _LATER = re.compile(_MAY_END, re.IGNORECASE), re.compile(";" + _MAY_END, re.IGNORECASE)

_TOKEN = re.compile(r"""--[^\n\r]* | /\* | ;
                      | [eE]'(?:[^'\\]|\\.|'')*' | '[^']*' | "[^"]*"
                      | (\$(?:[^\W\d]\w*)?\$).*?\1
                      | \w[\w$]*""", re.DOTALL | re.VERBOSE)
_COMMENT_MARK = re.compile(r"/\*|\*/")


def _after_comment(sql: str, position: int) -> int:
    """Comments nest.  position: just inside of one."""
    depth = 1
    for mark in _COMMENT_MARK.finditer(sql, position):
        depth += 1 if mark[0] == "/*" else -1
        if depth == 0:
            return mark.end()
    return len(sql)


def _statements(sql: str) -> Iterator[list[str]]:
    """Yields the words and the quoted texts of each statement, in capitals."""
    words: list[str] = []
    position = 0
    while token := _TOKEN.search(sql, position):
        position = token.end()
        if token[0] == "/*":
            position = _after_comment(sql, position)
        elif token[0] == ";":
            yield words
            words = []
        elif not token[0].startswith("--"):
            words.append(token[0].upper())
    yield words


def ending_command(sql: str) -> str:
    """Returns the first command that would end the transaction, such as "COMMIT", or "" if the text has none."""
    if not _FIRST.match(sql) and not _LATER.search(sql):
        return ""

    is_in_body = False  # of a routine, between BEGIN ATOMIC and END
    for words in filter(None, _statements(sql)):
        if is_in_body:
            is_in_body = words[0] != "END"
        elif words[0] == "CREATE":
            is_in_body = ("BEGIN", "ATOMIC") in zip(words, words[1:]) and words[-2:] != ["ATOMIC", "END"]
        elif words[0] in ("COMMIT", "END", "ABORT") or (words[0] == "ROLLBACK" and "TO" not in words[1:3]):
            return words[0]
        elif words[:2] == ["PREPARE", "TRANSACTION"] and "AS" not in words:  # A statement can have that name.
            return "PREPARE TRANSACTION"
    return ""
