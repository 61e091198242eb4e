# SPDX-License-Identifier: Apache-2.0
"""The statements of a list or a one-shot transaction, and their results."""
import ctypes
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple, Optional, Union

from .native import LAST_STATEMENT, ROWS, StatementInfo, encode, lib
from .parameters import Parameter, parameters
from .result import Result, read_result


class Statement(NamedTuple):
    """A statement for Transaction.execute_list or Client.oneshot.  A plain tuple with these fields does as well.

    rows: how many rows the statement must match, insert or return.  Another number rolls the transaction back.  None:
    any number.  last: as for Transaction.execute.
    """

    rm: str
    sql: str
    params: Sequence[Parameter] = ()
    rows: Optional[int] = None
    last: bool = False


Statements = Iterable[Union[Statement, tuple[str, str], tuple[str, str, Sequence[Parameter]],
                            tuple[str, str, Sequence[Parameter], Optional[int]]]]


class Results(list[Result]):
    """A Result for each statement of a list or a one shot.  gtrid: of the transaction that has run them."""

    def __init__(self, results: Iterable[Result], gtrid: str) -> None:
        super().__init__(results)
        self.gtrid = gtrid


def _convert(item: Any) -> StatementInfo:
    if not isinstance(item, (tuple, list)) or not 2 <= len(item) <= len(Statement._fields):
        raise TypeError("a statement is a txcoord.Statement, or a tuple (rm, sql, params, rows): pass a list of them")
    rm, sql, params, rows, last = Statement(*item)
    if rows is not None and (not isinstance(rows, int) or isinstance(rows, bool)):
        raise TypeError(f"rows is to be an int or None, not {type(rows).__name__}")
    if rows is not None and not 0 <= rows < ROWS:
        raise ValueError("rows is to be at least 0 and below 2**62; None allows any number")
    values = parameters(params)
    return StatementInfo(encode(rm, "rm"), encode(sql, "sql"), len(values), values, 0 if rows is None else ROWS + rows,
                         LAST_STATEMENT if last else 0)


def convert_statements(statements: Statements) -> "ctypes.Array[StatementInfo]":
    """Converts the statements for the library.  Raises TypeError or ValueError, which name the statement."""
    converted = []
    for index, item in enumerate(statements):
        try:
            converted.append(_convert(item))
        except (TypeError, ValueError) as error:
            raise (TypeError if isinstance(error, TypeError) else ValueError)(f"statements[{index}]: {error}") from None
    return (StatementInfo * len(converted))(*converted)


def read_results(handles: Iterable[Optional[int]], gtrid: str) -> Results:
    """Copies results of the library, and frees all of them, also if one cannot be copied."""
    pointers = [ctypes.c_void_p(handle) for handle in handles]
    try:
        return Results(map(read_result, pointers), gtrid)
    finally:
        for pointer in pointers:
            if pointer.value:
                lib.txc_result_destroy(ctypes.byref(pointer))
