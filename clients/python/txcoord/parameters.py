# SPDX-License-Identifier: Apache-2.0
"""Parameters of statements.

A value whose meaning is not certain is an error, because a wrong guess could change the wrong rows.

- A dict, a tuple or a set raises TypeError.  To send JSON, write Json(value).
- A list is an array of PostgreSQL, whose elements must have one type.  A list of str is a text[], so other types need a
  cast: $1::mood[].  An empty list takes its type from the statement.  MariaDB and MySQL refuse a list.
- PostgreSQL infers the type of a str, Json, time or timedelta from the statement.  Where it cannot, write a cast,
  such as $1::interval.  A timedelta is sent in hours.
- MariaDB converts an aware datetime to the time zone of the session.  It can do so only from 1970 to January 2038, and
  other aware times are refused.
- MariaDB refuses a number with more than 38 digits after the point, or more than 65 in all.

In a result, PostgreSQL's interval and MariaDB's UUID and JSON are a str.  So is an array of a type that Python lacks,
unless the statement casts it: moods::text[].
"""
import ctypes
import dataclasses
import datetime
import decimal
import json
import uuid
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple, Union

from .native import Param, Type

_BYTES = (bytes, bytearray, memoryview)
# PostgreSQL keeps the hours of an interval as 64 bits of microseconds.
_LONGEST = datetime.timedelta(microseconds=2**63 - 1)


@dataclasses.dataclass(frozen=True)
class Json:
    """A parameter that is sent as JSON.

    value: anything that json.dumps takes; None is JSON's null, and not SQL's NULL.
    """

    value: Any


Parameter = Union[None, str, bytes, bytearray, memoryview, bool, int, float, decimal.Decimal, datetime.date,
                  datetime.time, datetime.timedelta, uuid.UUID, Json, list[Any]]


def _duration(value: datetime.timedelta) -> str:
    """Writes the value in hours, which PostgreSQL reads as an interval, and MariaDB as a TIME."""
    if abs(value) > _LONGEST:
        raise ValueError(f"a timedelta can have at most {_LONGEST.days} days, not {abs(value).days}, "
                         "because it is sent in hours: pass a shorter one, or in PostgreSQL a str such as "
                         "'999999999 days'")
    seconds, fraction = divmod(abs(value) // datetime.timedelta(microseconds=1), 1000000)
    sign = "-" if value < datetime.timedelta(0) else ""
    return f"{sign}{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}.{fraction:06}"


class _Kind(NamedTuple):
    """How the values of some Python classes are sent."""
    classes: Any
    type: Type
    element: str  # PostgreSQL's name for the type, in an array
    write: Callable[[Any], str]


# The first kind that fits a value counts.  An enum is written as its value.
_KINDS = (
    _Kind(str, Type.TEXT, "text", str.__str__),
    _Kind(bool, Type.BOOLEAN, "bool", lambda value: "01"[value]),
    _Kind(int, Type.INTEGER, "int4", int.__repr__),
    _Kind(float, Type.DOUBLE, "float8", float.__repr__),
    _Kind(decimal.Decimal, Type.DECIMAL, "numeric", lambda value: format(value, "f")),
    _Kind(datetime.datetime, Type.DATETIME, "timestamp", lambda value: str(value.isoformat(sep=" "))),
    _Kind(datetime.date, Type.DATE, "date", datetime.date.isoformat),
    _Kind(datetime.time, Type.TIME, "time", datetime.time.isoformat),
    _Kind(datetime.timedelta, Type.TIME, "interval", _duration),
    _Kind(uuid.UUID, Type.TEXT, "uuid", str),
    _Kind(Json, Type.JSON, "jsonb", lambda wrapped: json.dumps(wrapped.value, allow_nan=False)),
    _Kind(_BYTES, Type.BYTES, "bytea", lambda value: f"\\x{value.hex()}"),
)


def _kind_of(value: Any) -> _Kind:
    for kind in _KINDS:
        if isinstance(value, kind.classes):
            return kind
    if isinstance(value, dict):
        advice = "to send it as JSON, write txcoord.Json(value)"
    elif isinstance(value, (tuple, set, frozenset, range)):
        advice = "in PostgreSQL, pass a list to `= ANY($1)`; in MariaDB and MySQL, write one ? for each element"
    else:
        advice = "make it a str that the database can read"
    raise TypeError(f"a parameter cannot be a {type(value).__name__}: {advice}")


# --- arrays of PostgreSQL


def _elements(array: list[Any]) -> Iterator[Any]:
    """Gives the elements of all dimensions that are not NULL."""
    for item in array:
        if isinstance(item, list):
            yield from _elements(item)
        elif item is not None:
            yield item


def _element_type(elements: list[Any]) -> str:
    """An array needs its type.

    Without it, `name NOT IN ($1)` would compare each name with the text "{a,b}", and not fail.
    """
    names = {_kind_of(one).element + ("tz" if getattr(one, "tzinfo", None) else "") for one in elements}
    if len(names) > 1:
        raise TypeError(f"the elements of a list must have one type, not {' and '.join(sorted(names))}; "
                        "to send it as JSON, write txcoord.Json(value)")
    if names == {"int4"}:
        bits = max(max(elements), -min(elements) - 1).bit_length()
        return "int4" if bits < 32 else "int8" if bits < 64 else "numeric"
    return names.pop() if names else ""


def _array_text(item: Any) -> str:
    if item is None:
        return "NULL"
    if isinstance(item, list):
        return "{" + ",".join(map(_array_text, item)) + "}"
    return '"' + _kind_of(item).write(item).replace("\\", "\\\\").replace('"', '\\"') + '"'


def _array(array: list[Any]) -> str:
    """Returns the type of the elements, a space, and the array.  Without elements, the server infers the type."""
    if not array:
        # A json column would take {} for an empty object.  A form feed is white space in an array, but not in JSON.
        return " {}\f"
    return f"{_element_type(list(_elements(array)))} {_array_text(array)}"


# --- the parameters of a statement


def _parameter(value: Parameter) -> Param:
    if value is None:
        return Param()
    if isinstance(value, _BYTES):
        data, type_ = bytes(value), Type.BYTES
    elif isinstance(value, list):
        data, type_ = _array(value).encode(), Type.ARRAY
    else:
        kind = _kind_of(value)
        data, type_ = kind.write(value).encode(), kind.type
    return Param(data, len(data), type_)


def parameters(values: Sequence[Parameter]) -> "ctypes.Array[Param]":
    """Converts the values for the library.  Raises TypeError or ValueError."""
    if not isinstance(values, Sequence) or isinstance(values, (str, *_BYTES)):
        raise TypeError(f"parameters are a sequence, (value,), and not a {type(values).__name__}")
    return (Param * len(values))(*map(_parameter, values))
