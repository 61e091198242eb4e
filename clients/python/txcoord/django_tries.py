# SPDX-License-Identifier: Apache-2.0
"""Keeps a later try of txcoord.django.run from saving the changes of an earlier one a second time.

A rollback does not restore the instances of models.  So a later try may save a field only if it has loaded that field
itself, or if the field has the value that an earlier try has saved.  Nor may it leave out an older instance
that an earlier try has saved, because it may have taken that try's changes for work that is done.
"""
import contextlib
import copy
import functools
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextvars import ContextVar
from typing import Any

from django.db import connections, router  # type: ignore
from django.db.models import Model, QuerySet  # type: ignore
from django.db.models.base import ModelState  # type: ignore
from django.db.models.signals import pre_save  # type: ignore

_OLD_INSTANCE = ("run has tried the function again, which now saves a {} that is older than this try, and may have the "
                 "changes of both tries: load or create it inside of the function, or call refresh_from_db() first")
_LEFT_ALONE = ("run has tried the function again, but a {} that is older than this call still has the changes of a try "
               "that was rolled back: load it inside of the function, or call refresh_from_db() first")

_present: ContextVar[Tries | None] = ContextVar("txcoord.tries", default=None)


def _copy_of(value: Any) -> Any:
    return copy.deepcopy(value) if isinstance(value, (list, dict)) else value  # JSON can change in place.


class _Saved:
    """An instance as it was before its first save."""

    def __init__(self, instance: Any, earlier: Mapping[Any, _Saved]) -> None:
        """earlier: the instances that were saved before this one."""
        self.instance = weakref.ref(instance)
        self.is_new, self.alias, fields = instance._state.adding, instance._state.db, vars(instance)
        self.values = {field.attname: _copy_of(fields[field.attname]) for field in instance._meta.concrete_fields
                       if field.attname in fields}
        related = {field.attname: field.get_cached_value(instance, None) for field in instance._meta.concrete_fields
                   if field.is_relation}
        # These foreign keys lead to instances that get another primary key in each try.  Django fills them in again.
        self._new_keys = {name for name, other in related.items()
                          if other is not None and other._state in earlier and earlier[other._state].is_new}
        self.values |= dict.fromkeys(self._new_keys)

    def has_value(self, name: str) -> bool:
        return name in self._new_keys or self.values.get(name) == vars(self.instance()).get(name)

    def restore(self) -> None:
        """A save sets the primary key, and fields such as those with auto_now."""
        if (instance := self.instance()) is not None:
            vars(instance).update({name: _copy_of(value) for name, value in self.values.items()})
            instance._state.adding, instance._state.db = self.is_new, self.alias


class Tries:
    """The tries of one call of run.  Its dictionaries have the instances' states as keys, which need no primary key."""

    def __init__(self) -> None:
        self._block: Any = None
        self.marks: list[object] = []  # Each try puts its own on the instances that it loads or creates.
        self._saved: weakref.WeakKeyDictionary[Any, _Saved] = weakref.WeakKeyDictionary()
        self._fresh: weakref.WeakKeyDictionary[Any, set[str]] = weakref.WeakKeyDictionary()  # fields, in this try

    @contextlib.contextmanager
    def next(self, block: Any) -> Iterator[None]:
        self.marks.append(object())
        if self.is_repeated:
            self._fresh.clear()
            for saved in list(self._saved.values()):
                saved.restore()
        self._block = block
        with _present.set(self):
            yield
        if self.is_repeated:
            self._refuse_left_alone()

    @property
    def is_repeated(self) -> bool:
        return len(self.marks) > 1

    def _refuse_left_alone(self) -> None:
        for state, saved in list(self._saved.items()):
            is_older = vars(state).get("txcoord_try") not in self.marks
            if is_older and not saved.is_new and state not in self._fresh and (one := saved.instance()) is not None:
                self._block.refuse(_LEFT_ALONE.format(type(one).__name__))

    def refreshes(self, instance: Any, names: Iterable[str] | None) -> None:
        self._fresh.setdefault(instance._state, set()).update(_columns(instance, names))

    def saves(self, instance: Any, alias: str, names: Iterable[str] | None) -> None:
        state = instance._state
        block: Any = getattr(connections[alias], "txcoord_block", None)
        if block is not self._block:
            return
        if self.is_repeated and vars(state).get("txcoord_try") is not self.marks[-1]:
            columns, saved = _columns(instance, names), self._saved.get(state)
            for name in columns - self._fresh.get(state, set()):
                if saved is None or not saved.has_value(name):
                    block.refuse(_OLD_INSTANCE.format(type(instance).__name__))
            self._fresh.setdefault(state, set()).update(columns)
        if state not in self._saved:
            self._saved[state] = _Saved(instance, self._saved)


def _columns(instance: Any, names: Iterable[str] | None) -> set[str]:
    chosen = None if names is None else set(names)
    return {field.attname for field in instance._meta.concrete_fields
            if chosen is None or not chosen.isdisjoint((field.name, field.attname))}


def _is_created(state: Any) -> None:
    if (tries := _present.get()) is not None:
        state.txcoord_try = tries.marks[-1]


def _saves(instance: Any, using: str, update_fields: Any, **_more: Any) -> None:
    if (tries := _present.get()) is not None:
        tries.saves(instance, using, update_fields)


def _noting_refresh(refresh: Callable[..., None]) -> Callable[..., None]:
    @functools.wraps(refresh)
    def call(instance: Any, using: Any = None, fields: Any = None, *arguments: Any, **more: Any) -> None:
        refresh(instance, using, fields, *arguments, **more)
        if (tries := _present.get()) is not None and tries.is_repeated:
            tries.refreshes(instance, fields)

    return call


def _noting_saves(method: Callable[..., Any], has_fields: bool) -> Callable[..., Any]:
    @functools.wraps(method)
    def call(queryset: Any, objs: Any, *arguments: Any, **more: Any) -> Any:
        if (tries := _present.get()) is not None:
            objs, alias = list(objs), queryset._db or router.db_for_write(queryset.model, **queryset._hints)
            names = (arguments[0] if arguments else more.get("fields")) if has_fields else None
            for instance in objs:
                tries.saves(instance, alias, names)
        return method(queryset, objs, *arguments, **more)

    return call


ModelState.__init__ = _is_created
Model.refresh_from_db = _noting_refresh(Model.refresh_from_db)
QuerySet.bulk_create = _noting_saves(QuerySet.bulk_create, has_fields=False)
QuerySet.bulk_update = _noting_saves(QuerySet.bulk_update, has_fields=True)
pre_save.connect(_saves)
