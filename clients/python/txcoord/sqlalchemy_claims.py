# SPDX-License-Identifier: Apache-2.0
# mypy: allow-untyped-calls
"""The databases that a transaction of a GlobalSession claims, also before it has a connection to them."""
import asyncio
import weakref
from collections.abc import Callable
from typing import Any

from sqlalchemy.util.concurrency import in_greenlet

from .block import DIALECTS, Link, Place, outside_of_blocks
from .claims import Claim
from .drivers import MARIADB


def link_of(pooled: Any, dialect: Any) -> Link:
    return Link(pooled.dbapi_connection, DIALECTS.get(getattr(dialect, "name", "")), pooled.info, pooled._pool)


def place_of(engine: Any) -> Place:
    """Borrows a connection to ask where the engine leads."""
    with outside_of_blocks(), engine.connect() as connection:
        return link_of(connection.connection, connection.dialect).place()


class SessionClaim(Claim):
    """It lasts from the session's first use, with or without begin, until the end of that transaction."""

    def __init__(self, session: Any) -> None:
        super().__init__()
        self._session, self._engines = weakref.ref(session), session._engines
        self._loop = asyncio._get_running_loop()
        self.has_written = False  # A block counts as a write.

    def holds(self, against_transaction: bool) -> bool:
        """A session that has only read may hand out work to other transactions."""
        session = self._session()
        if session is None or not self.is_open:
            return False
        has_changes = self.has_written or session.new or session.deleted or session.identity_map.check_modified()
        return bool(has_changes) or not (against_transaction or session._only_reloads)

    def name_of(self, dialect: int | None, pool: object, place: Callable[[], Place]) -> str:
        named = {rm: bind.engine for bind, rm in self._engines.items() if DIALECTS.get(bind.dialect.name) == dialect}
        if rm := next((rm for rm, engine in named.items() if engine.pool is pool), ""):
            return rm

        for rm in named.keys() - {rm for rm, _, _ in self.places}:
            if not named[rm].dialect.is_async or (in_greenlet() and asyncio._get_running_loop() is self._loop):
                self.places.append((rm, dialect, place_of(named[rm])))
            elif _may_be_the_database(named[rm].url, dialect, place()):  # This caller cannot use that engine.
                return str(rm)
        return super().name_of(dialect, pool, place)


def _may_be_the_database(url: Any, dialect: int | None, place: Place) -> bool:
    name = url.database and url.database.encode().hex().upper() if dialect == MARIADB else url.database
    return place.overlaps(Place(place.server, name or None))
