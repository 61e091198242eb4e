# SPDX-License-Identifier: Apache-2.0
"""Notices when the program calls a method that would end a branch, such as the rollback of an enlisted connection."""
from collections.abc import Callable, Iterable, Mapping
from typing import Any

Before = Callable[[str], None]  # gets the name of the method, and can raise to refuse the call


def accepts_attributes(target: Any) -> bool:
    """False for the connections of psycopg2 and asyncpg, whose methods therefore cannot be replaced."""
    return hasattr(target, "__dict__")


def require_private(owner: type, names: Iterable[str], tested: str) -> None:
    """Raises ImportError unless a framework's class has these undocumented attributes.  tested: its known versions."""
    for name in names:
        if not hasattr(owner, name):
            raise ImportError(f"txcoord needs {owner.__module__}.{owner.__name__}.{name}, which this version lacks: "
                              f"install {tested}")


class Replacement:
    """Replaces methods of one object, until remove.  Other objects of its class are not affected."""

    def __init__(self, target: Any, methods: Mapping[str, Callable[..., Any]]) -> None:
        self._attributes = vars(target) if methods else {}
        self._names = list(methods)
        self._earlier = {name: self._attributes[name] for name in methods if name in self._attributes}
        self._attributes.update(methods)

    def remove(self) -> None:
        """Gives the object its earlier methods back."""
        for name in self._names:
            self._attributes.pop(name, None)
        self._attributes.update(self._earlier)


def intercept(target: Any, names: Iterable[str], before: Before) -> Replacement:
    """Calls a function before some methods of one object.  Methods that the object lacks are left out."""
    return Replacement(target, {name: _with_before(getattr(target, name), name, before) for name in names
                                if hasattr(target, name)})


def _with_before(method: Callable[..., Any], name: str, before: Before) -> Callable[..., Any]:
    def intercepted(*arguments: Any, **more: Any) -> Any:
        before(name)
        return method(*arguments, **more)

    return intercepted
