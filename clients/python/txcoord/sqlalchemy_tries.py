# SPDX-License-Identifier: Apache-2.0
# mypy: allow-untyped-calls
"""Gives each try of GlobalSession.run a fresh unit of work, or refuses the objects that would spoil it.

A rollback restores only the session's persistent objects.  Any other object that outlives a try still has that try's
changes, and the next try would make them again.
"""
import contextlib
import copy
import weakref
from typing import Any

from sqlalchemy.exc import InvalidRequestError, UnboundExecutionError
from sqlalchemy.orm.attributes import flag_modified, set_committed_value
from sqlalchemy.sql import ClauseElement

_CHANGED_AGAIN = ("the function of run has changed a {} that an earlier try had already changed, so the change would "
                  "count twice: create or load this object inside of the function")
_CHANGED_DETACHED = ("this {} was changed while it had no session, and another try of run would lose or repeat that "
                     "change: load it inside of the function, and change it there")
_OF_OTHER_SESSION = ("this {} belongs to another session, so its change would not be part of the transaction: load it "
                     "inside of the function of run, through the session that the function gets")
_LEFT_ALONE = ("run has tried the function again, but a detached {} still has the changes of a try that was rolled "
               "back: load this object inside of the function")
_CONTAINERS = list, dict, set


def _frozen(value: Any, is_column: bool) -> Any:
    """The program can change a collection or a value of JSON in place."""
    kind = next((kind for kind in _CONTAINERS if isinstance(value, kind)), None)
    return value if kind is None else copy.deepcopy(kind(value)) if is_column else kind(value)


def _is_same(one: Any, other: Any) -> bool:
    if one is None or other is None:  # SQLAlchemy makes an empty collection at its first use.
        given = other if one is None else one
        return given is None or (isinstance(given, _CONTAINERS) and not given)
    if isinstance(one, ClauseElement) and isinstance(other, ClauseElement):
        return one.compare(other)
    with contextlib.suppress(Exception):  # Not every result of == is true or false.
        return one is other or bool(one == other)
    return False


class _Values:
    """The attributes of an object at one moment."""

    def __init__(self, state: Any) -> None:
        columns = state.mapper.column_attrs
        self._values = {key: value for key, value in state.dict.items() if key in state.manager}
        self._frozen = {key: _frozen(value, key in columns) for key, value in self._values.items()}

    def equal(self, other: _Values) -> bool:
        return all(_is_same(self._frozen.get(key), other._frozen.get(key)) for key in {*self._frozen, *other._frozen})

    def restore(self, state: Any) -> None:
        """Makes an object new again.  The flush has given it keys, and has marked its relationships as written."""
        if (instance := state.obj()) is None or not state.transient:
            return
        for key in state.mapper.column_attrs.keys():
            if key in self._values:
                state.dict[key] = self._values[key]  # Its validators have run before.
            else:
                state.dict.pop(key, None)
        for key in state.dict.keys() & state.mapper.relationships.keys():
            flag_modified(instance, key)


def _key_names(mapper: Any) -> list[str]:
    return [mapper.get_property_by_column(column).key for column in mapper.primary_key]


class Tries:
    """The tries of one call of run.  Each method that can refuse returns the reason, or ""."""

    def __init__(self, session: Any) -> None:
        self._session = session
        # The values that each object had when it first came into the session: in an earlier try, and in this one.
        self._earlier: weakref.WeakKeyDictionary[Any, _Values] = weakref.WeakKeyDictionary()
        self._present: weakref.WeakKeyDictionary[Any, _Values] = weakref.WeakKeyDictionary()
        self._added: weakref.WeakSet[Any] = weakref.WeakSet()  # the new objects of this try
        self._changed: weakref.WeakSet[Any] = weakref.WeakSet()  # the detached objects that any try has changed
        self._changed_keys: set[Any] = set()  # the identities of those that this try has changed

    def begin(self) -> None:
        """The session has no transaction yet."""
        session = self._session
        if session.new or session.deleted or session.dirty:
            raise InvalidRequestError("the session has changes from before run, which another try would lose: make "
                                      "them inside of the function")
        for state in self._added:
            self._present[state].restore(state)
        self._earlier.update(self._present)
        self._present.clear()
        self._added.clear()
        self._changed_keys.clear()

        states = session.identity_map.all_states()
        session.expire_all()
        for state in states:  # With asyncio, reading an expired attribute is an error.
            if (instance := state.obj()) is not None:
                for name, value in zip(_key_names(state.mapper), state.identity):
                    set_committed_value(instance, name, value)

    def takes_values(self, state: Any) -> str:
        """The session adds a new object, or merges one."""
        if state in self._present or (state.session is self._session and state.key is not None):
            return ""
        values = self._present[state] = _Values(state)
        is_same = state not in self._earlier or values.equal(self._earlier[state])
        return "" if is_same else _CHANGED_AGAIN.format(state.class_.__name__)

    def adds(self, state: Any) -> str:
        self._added.add(state)
        return self.takes_values(state)

    def attaches(self, state: Any) -> str:
        """A detached object has come into the session.  Its values are older than the transaction."""
        instance, mapper = state.obj(), state.mapper
        if self._session.is_modified(instance, include_collections=False):
            return _CHANGED_DETACHED.format(state.class_.__name__)
        if names := set(mapper.column_attrs.keys()) - set(_key_names(mapper)):
            self._session.expire(instance, names)
        return ""

    def changes(self, state: Any, block: Any) -> str:
        """The function sets an attribute of a persistent object."""
        other = state.session
        if other is None:
            self._changed.add(state)
            self._changed_keys.add(state.key)
        if other is None or other is self._session:
            return ""
        try:
            bind = getattr(other, "_get_plain_bind", other.get_bind)(state.mapper)
        except UnboundExecutionError:
            return ""
        return _OF_OTHER_SESSION.format(state.class_.__name__) if block.names(bind) else ""

    def commits(self) -> str:
        """A try that does not repeat a change of a detached object may have taken it for work that is done."""
        left = (state for state in self._changed if state.detached and state.key not in self._changed_keys)
        return next((_LEFT_ALONE.format(state.class_.__name__) for state in left), "")
