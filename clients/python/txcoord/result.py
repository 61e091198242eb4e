# SPDX-License-Identifier: Apache-2.0
"""Results of statements."""
import array
import ctypes
import dataclasses
import datetime
import decimal
import functools
import itertools
import json
import re
import uuid
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple, Optional, Union, overload

from .native import Type, lib, text

Value = Union[None, str, bytes, int, float, bool, decimal.Decimal, datetime.date, datetime.datetime, Any]
Converter = Callable[[bytes], Any]
_STRINGS = ctypes.POINTER(ctypes.c_char_p)


class Column(NamedTuple):
    name: str
    type: str  # the resource manager's name of it: "int8", "BIGINT UNSIGNED"


def _text(value: bytes) -> Union[str, bytes]:
    try:
        return value.decode()
    except UnicodeDecodeError:
        return value  # a database of another encoding


def _duration(value: str) -> datetime.timedelta:
    """A TIME of MariaDB, which goes up to 838 hours and may be negative."""
    hours, minutes, seconds = value.lstrip("-").split(":")
    duration = datetime.timedelta(hours=int(hours), minutes=int(minutes),
                                  microseconds=int(decimal.Decimal(seconds) * 1000000))
    return -duration if value.startswith("-") else duration


@dataclasses.dataclass(frozen=True)
class _Decoded:
    """A Converter whose function takes a str."""

    parse: Callable[[str], Any]

    def __call__(self, value: bytes) -> Any:
        return self.parse(value.decode())


def _or_text(convert: Converter, value: bytes) -> Value:
    """A value that the Python type cannot hold stays text: infinity, 24:00:00, 0000-00-00."""
    try:
        return convert(value)
    except (ValueError, ArithmeticError):
        return _text(value)


# An array of PostgreSQL consists of braces, and of elements with or without quotes.  It may begin with its bounds:
# [0:1]={1,2}.
_ARRAY_TOKEN = re.compile(rb'([{}])|"((?:[^"\\]|\\.)*)"|([^{},]+)', re.DOTALL)
_ESCAPE = re.compile(rb"\\(.)", re.DOTALL)


def _array(convert: Converter, value: bytes) -> list[Any]:
    open_lists: list[list[Any]] = [[]]
    for brace, quoted, bare in _ARRAY_TOKEN.findall(value, value.index(b"{")):
        if brace == b"{":
            open_lists.append([])
        elif brace == b"}":
            finished = open_lists.pop()
            open_lists[-1].append(finished)
        elif bare == b"NULL":
            open_lists[-1].append(None)
        else:
            open_lists[-1].append(_or_text(convert, bare or _ESCAPE.sub(rb"\1", quoted)))
    return list(open_lists[0][0])


def _bytea(value: bytes) -> bytes:
    """Reads an element of an array of bytea, in either format of bytea_output."""
    if value.startswith(b"\\x"):
        return bytes.fromhex(value[2:].decode())
    return value.decode("unicode_escape").encode("latin-1")


_CONVERTERS: dict[int, Converter] = {
    Type.TEXT: bytes.decode,
    Type.INTEGER: int,
    Type.DECIMAL: _Decoded(decimal.Decimal),
    Type.DOUBLE: float,
    Type.BOOLEAN: b"t".__eq__,
    Type.BYTES: bytes,
    Type.DATE: _Decoded(datetime.date.fromisoformat),
    Type.TIME: _Decoded(datetime.time.fromisoformat),
    Type.DATETIME: _Decoded(datetime.datetime.fromisoformat),
    Type.JSON: _Decoded(json.loads),
}
_BY_NAME: dict[str, Converter] = {"TIME": _Decoded(_duration), "uuid": _Decoded(uuid.UUID)}

# PostgreSQL's name for an array is that of its elements, after an underscore.
_ELEMENTS: dict[str, Converter] = {
    "int2 int4 int8": int,
    "float4 float8": float,
    "numeric": _CONVERTERS[Type.DECIMAL],
    "bool": _CONVERTERS[Type.BOOLEAN],
    "bytea": _bytea,
    "text varchar bpchar interval": bytes.decode,
    "date": _CONVERTERS[Type.DATE],
    "time timetz": _CONVERTERS[Type.TIME],
    "timestamp timestamptz": _CONVERTERS[Type.DATETIME],
    "json jsonb": _CONVERTERS[Type.JSON],
    "uuid": _BY_NAME["uuid"],
}
_BY_NAME.update({f"_{name}": functools.partial(_array, convert) for names, convert in _ELEMENTS.items()
                 for name in names.split()})


class Result:
    """What a statement gave: a sequence of rows, each a tuple of Python values; None is SQL's NULL.

    columns    names and types
    affected   rows that it changed, -1 if that is not known
    tag        the resource manager's command tag ("UPDATE 1"), "" if it has none
    insert_id  the first value that it generated for an AUTO_INCREMENT column of MariaDB or MySQL, else None
    """

    def __init__(self, columns: tuple[Column, ...], rows: list[tuple[Value, ...]], affected: int, tag: str,
                 insert_id: Optional[int] = None) -> None:
        self.columns = columns
        self.rows = rows
        self.affected = affected
        self.tag = tag
        self.insert_id = insert_id

    def __len__(self) -> int:
        return len(self.rows)

    def __iter__(self) -> Iterator[tuple[Value, ...]]:
        return iter(self.rows)

    @overload
    def __getitem__(self, index: int) -> tuple[Value, ...]: ...

    @overload
    def __getitem__(self, index: slice) -> list[tuple[Value, ...]]: ...

    def __getitem__(self, index: Union[int, slice]) -> Union[tuple[Value, ...], list[tuple[Value, ...]]]:
        return self.rows[index]

    def __repr__(self) -> str:
        return f"<txcoord.Result {self.tag!r}: {len(self.rows)} rows, {self.affected} affected>"

    def dicts(self) -> list[dict[str, Value]]:
        """The rows by the names of their columns; of columns with one name the last counts."""
        names = [column.name for column in self.columns]
        return [dict(zip(names, row)) for row in self.rows]

    def scalar(self) -> Value:
        """The value of a result of one row and one column."""
        if len(self.rows) != 1 or len(self.columns) != 1:
            raise ValueError(f"the result has {len(self.rows)} rows and {len(self.columns)} columns, not one of each")
        return self.rows[0][0]


def read_result(handle: ctypes.c_void_p) -> Result:
    """Copies a result of the library and frees it."""
    try:
        return _read(handle)
    finally:
        lib.txc_result_destroy(ctypes.byref(handle))


class Query:
    """A query whose rows arrive in pieces.  It owns the latest piece, which the library needs to fetch the next one."""

    def __init__(self) -> None:
        self.piece = ctypes.c_void_p()
        self.is_piece_read = False

    def __del__(self) -> None:
        lib.txc_result_destroy(ctypes.byref(self.piece))

    def read_piece(self) -> Optional[list[tuple[Value, ...]]]:
        """Returns the rows of the latest piece, or None if the query has ended."""
        self.is_piece_read = True
        return _read(self.piece).rows if self.piece.value else None


def _read(handle: ctypes.c_void_p) -> Result:
    width, height = lib.txc_result_columns(handle), lib.txc_result_rows(handle)
    columns = tuple(Column(text(lib.txc_result_name(handle, i)), text(lib.txc_result_type(handle, i)))
                    for i in range(width))
    values = _values(handle, width * height)
    converted = []
    for i, column in enumerate(columns):
        convert = _BY_NAME.get(column.type, _CONVERTERS.get(Type(lib.txc_result_kind(handle, i)), _text))
        converted.append(_convert(convert, values[i::width]))
    rows: list[tuple[Value, ...]] = list(zip(*converted)) if columns else [()] * height
    return Result(columns, rows, lib.txc_result_affected(handle), text(lib.txc_result_tag(handle)),
                  lib.txc_result_insert_id(handle) or None)


def _values(handle: ctypes.c_void_p, count: int) -> Sequence[Optional[bytes]]:
    """Copies all values, row by row.  ctypes copies C strings without running Python code for each."""
    if count == 0:
        return []
    strings = array.array("Q", bytes(8 * count))
    address = strings.buffer_info()[0]
    if lib.txc_result_strings(handle, address):
        return ctypes.cast(address, _STRINGS)[:count]

    # A binary value needs its size.  Here each value ends with a NUL byte, and NULL has no bytes.
    pointer = ctypes.c_void_p()
    start = lib.txc_result_values(handle, ctypes.byref(pointer))
    ends = memoryview(ctypes.string_at(pointer, 4 * count)).cast("I")
    data = ctypes.string_at(start, ends[-1])
    return [data[begin:end - 1] if begin != end else None for begin, end in zip(itertools.chain([0], ends), ends)]


def _convert(convert: Converter, column: Sequence[Optional[bytes]]) -> list[Value]:
    try:
        if isinstance(convert, _Decoded):  # This saves a call in Python for each value.
            parse = convert.parse
            return [None if value is None else parse(value.decode()) for value in column]
        return [None if value is None else convert(value) for value in column]
    except (ValueError, ArithmeticError):  # rare, so that only this column pays for the slower way
        return [None if value is None else _or_text(convert, value) for value in column]
