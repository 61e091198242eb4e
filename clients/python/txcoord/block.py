# SPDX-License-Identifier: Apache-2.0
"""The block of a helper for a framework.  While it is open, only its own connections may use the databases that it
names.

Any other connection to such a database is an *outsider*: it would commit by itself, even if the transaction is rolled
back.
"""
import asyncio
import contextlib
import functools
import os
import threading
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, NamedTuple, NoReturn, Optional, Union

from .codes import Code, Isolation
from .drivers import MARIADB, POSTGRESQL, MySql, Rows, adapter_for
from .enlist import Watched, unwrap
from .errors import Error
from .refusals import Replacement
from .transaction import Transaction

if TYPE_CHECKING:
    from .claims import Note

DIALECTS = {"postgresql": POSTGRESQL, "mysql": MARIADB, "mariadb": MARIADB}  # by the names that the frameworks use

# Every account may ask this, and a replica or a copy of a server gives another answer than the original.
WHERE = {
    POSTGRESQL: "SELECT extract(epoch FROM pg_catalog.pg_postmaster_start_time())::text, "
    "pg_catalog.current_database()::text,"
                " pg_catalog.pg_backend_pid()",
    MARIADB: "SELECT HEX(CONCAT_WS(' ', @@hostname, @@port, @@server_id, @@datadir)), HEX(DATABASE()), NULL",
}
_IDLE, _OPEN, _FAILED = 0, 2, 3  # states of a transaction in libpq
_LEVELS = {"READ UNCOMMITTED": 1, "READ COMMITTED": 2, "REPEATABLE READ": 3, "SERIALIZABLE": 4}
# These are for the Block of a snapshot, which no isolation level could improve.
SNAPSHOT_OPTIONS = {"isolation": "serializable", "read_only": True}


def strength(level: Union[int, str, None]) -> int:
    """Orders isolation levels, written as for Client.begin or for SQLAlchemy.  AUTOCOMMIT and no level give 0."""
    name = Isolation(level).name if isinstance(level, int) else level or ""
    return _LEVELS.get(name.replace("_", " ").upper(), 0)


def includes(begun: int, asked: int, dialect: Optional[int]) -> bool:
    """True if a transaction at one level has all the guarantees of another level.  Both are results of `strength`.

    READ COMMITTED promises fresh rows.  A stronger level gives these only where each read takes a lock.
    """
    if asked in (0, begun) or (begun == strength("serializable") and dialect == MARIADB):
        return True
    return begun == asked + 1 and asked != strength("read committed")


class Place(NamedTuple):
    """Where a connection leads, as its server says.  URLs cannot tell this: a server has many names."""

    server: str
    database: Optional[str]  # None: the connection to MariaDB has no default database, so it is meant for any of them

    def overlaps(self, other: Place) -> bool:
        if self.server != other.server:
            return False
        return self.database == other.database or None in (self.database, other.database)


class Link(NamedTuple):
    """What a block needs to know about a connection of Django or SQLAlchemy."""

    connection: Any  # the driver's
    dialect: Optional[int]  # None for a kind of database that cannot be enlisted, such as SQLite
    notes: dict[Any, Any]  # keeps the Place for as long as the driver's connection lives
    pool: Any = None  # SQLAlchemy's

    def place(self) -> Place:
        """Asks the server, once for each connection."""
        if Place in self.notes:
            return self.notes[Place]  # type: ignore[no-any-return]
        was_idle = self._libpq("transaction_status") == _IDLE
        with contextlib.closing(self.connection.cursor()) as cursor:
            cursor.execute(WHERE[self.dialect or 0])
            (server, database, pid), = cursor.fetchall()
        if was_idle:
            self.connection.rollback()  # the driver may have begun a transaction for the question
        place = Place(server, database)
        # Another pid means that a pooler is in between.  Its connection may later lead to another server, so nothing is
        # kept.
        if pid == self._libpq("backend_pid"):
            self.notes[Place] = place
        return place

    def run(self, sql: str) -> bool:
        """Runs a statement, and returns whether it has given a row.  Raises the driver's errors."""
        with contextlib.closing(self.connection.cursor()) as cursor:
            cursor.execute(sql)
            return bool(cursor.description and cursor.fetchall())

    def is_in_transaction(self) -> bool:
        """True if the driver knows that its session of PostgreSQL has one."""
        return self._libpq("transaction_status") not in (_IDLE, None)

    def has_failed(self) -> bool:
        """True if PostgreSQL accepts only a rollback on this connection."""
        return bool(self._libpq("transaction_status") == _FAILED)

    def _libpq(self, name: str) -> Any:
        driver = getattr(self.connection, "driver_connection", self.connection)  # SQLAlchemy wraps those of asyncio
        if hasattr(driver, "get_server_pid"):  # asyncpg does not use libpq
            return {"backend_pid": driver.get_server_pid(), "transaction_status": _OPEN if driver.is_in_transaction()
                    else _IDLE}[name]
        return getattr(getattr(driver, "info", None), name, None)


class Branch(NamedTuple):
    """A database that the block names, with its enlisted connection."""

    rm: str
    link: Link
    place: Place


def present_task() -> asyncio.Task[Any] | None:
    return asyncio.current_task() if asyncio._get_running_loop() else None


class Origin:
    """The task in which a transaction begins.  SQLAlchemy can end it in another one, which has a copy of the context.
    """

    def __init__(self) -> None:
        task = present_task()
        self._task = task and weakref.ref(task)

    def run(self, change: Callable[[], object]) -> None:
        """Changes variables in the caller's context, and in that of the task."""
        change()
        task = self._task() if self._task else None
        if task is not None and task.get_loop() is asyncio._get_running_loop():
            with contextlib.suppress(RuntimeError):  # The caller is in that context.
                task.get_context().run(change)


class Block:
    """The databases of one transaction.

    It applies to the thread or task that opened it, and to tasks that start there.
    """

    def __init__(self, tx: Transaction, options: Mapping[str, Any]) -> None:
        """options: those that Client.begin got."""
        self.tx = tx
        tx.block = weakref.ref(self)
        self.runs_hooks = tx.hooks.hold()  # Otherwise `run` does, or the part of a called service.
        self.isolation = strength(options.get("isolation"))  # 0: each connection has its own level
        self.only_reads = bool(options.get("read_only"))
        self.branches: list[Branch] = []
        self.in_test_case: dict[str, Any] = {}  # by resource manager: connections that a TestCase of Django rolls back
        self.has_ended = False  # the transaction has ended, but the program may still be inside of the block
        self._owner: Optional[tuple[int, int]] = None  # the process and the thread, while the block is open
        self._enters_trace = False
        self._origin = Origin()
        self.enter_alone: Callable[[], Any] = contextlib.nullcontext  # gives Django other connections for a while

    @property
    def is_open(self) -> bool:
        return self._owner is not None

    def enlist(self, rm: str, link: Link) -> None:
        """Makes the connection the branch at a resource manager."""
        if link.dialect is None:
            raise TypeError(f"the database for '{rm}' cannot be enlisted: only PostgreSQL, MariaDB and MySQL can")
        place = link.place()  # now, because the branch may be busy or failed when an outsider appears
        self._begin_branch(rm, link.connection)
        self.branches.append(Branch(rm, link, place))

    def _begin_branch(self, rm: str, connection: Any) -> None:
        self.tx.enlist(rm, Watched(connection))

    @contextlib.contextmanager
    def enlist_at_first_use(self, rm: str, link: Link) -> Iterator[None]:
        """Does the same as enlist, but only when the driver's connection gets its first statement.  This needs a driver
        whose cursors all call the connection's `query`.  An unused branch of MariaDB would write its marker, and force
        two-phase commit."""
        # This refuses an unknown wrapper, whose cursors would call the `query` of the connection below it.
        hooks, connection = contextlib.ExitStack(), adapter_for(unwrap(link.connection)).connection

        def first_use(method: str, /, *arguments: Any, **more: Any) -> Any:
            hooks.close()
            try:
                self._begin_branch(rm, connection)
            except BaseException:  # the program may ignore the error, and its next statement must not commit by itself
                hooks.callback(Replacement(connection, methods).remove)
                raise
            return getattr(connection, method)(*arguments, **more)

        self.branches.append(Branch(rm, link, link.place()))
        methods = {name: functools.partial(first_use, name) for name in ("query", *MySql.ENDS)
                   if hasattr(connection, name)}
        with hooks:
            hooks.callback(Replacement(connection, methods).remove)
            yield

    def open(self) -> None:
        """From now on outsiders are refused."""
        self._owner = os.getpid(), threading.get_ident()
        self._origin = Origin()
        around = entered_blocks.get()
        ended = [block for block in around if not block.is_open][:1]  # One tells as much as a growing chain.
        entered_blocks.set((*ended, *(block for block in around if block.is_open), self))
        self._enters_trace = not self.tx.trace.is_entered()
        self.tx.trace.enter()

    def close(self) -> None:
        """Stops refusing outsiders.

        It may be called twice, and in another thread or context than open, as FastAPI does.
        """
        self._owner = None
        self._origin.run(lambda: entered_blocks.set(tuple(one for one in entered_blocks.get() if one is not self)))
        if self._enters_trace:
            self.tx.trace.leave()

    def query(self, rm: str, sql: str, params: Sequence[Any]) -> Optional[Rows]:
        """Runs a statement as Adapter.query does, on the block's connection to rm.  None: the block has none."""
        connection = {**self.in_test_case, **{branch.rm: branch.link.connection for branch in self.branches}}.get(rm)
        return None if connection is None else adapter_for(connection).query(sql, params)

    def set_rollback_only(self, reason: str) -> None:
        """Makes sure that the transaction never commits, unless it has already ended."""
        with contextlib.suppress(Error):
            self.tx.set_rollback_only(reason)

    def refuse(self, reason: str, rm: str = "") -> NoReturn:
        """Raises an error.  The transaction does not commit even if the program ignores it."""
        self.set_rollback_only(reason)
        raise Error(Code.EPROTO, reason, rm=rm, gtrid=self.tx.gtrid)

    def places(self, link: Link) -> Iterator[tuple[str, Place]]:
        """Yields the block's databases of the same kind as the link's, with their names."""
        return ((branch.rm, branch.place) for branch in self.branches if branch.link.dialect == link.dialect)

    def refuse_outsider(self, link: Link, who: str, advice: str) -> None:
        """Refuses the connection if it is an outsider.  who, advice: the beginning and the end of the error's text."""
        was_enlisted = any(branch.link.connection is link.connection for branch in self.branches)
        if was_enlisted and not self.has_ended:  # after a rollback, the pool may lend the same connection again
            return
        if link.has_failed():
            return
        for rm, named in self.places(link):
            if named.overlaps(link.place()):
                self.refuse(f"{who} leads to the database of '{rm}', but would commit by itself, outside of the global "
                            f"transaction: {advice}", rm)


entered_blocks: ContextVar[tuple[Block, ...]] = ContextVar("txcoord.blocks", default=())
notes: ContextVar[tuple[Note, ...]] = ContextVar("txcoord.notes", default=())  # claims.py explains them


def open_blocks() -> list[Block]:
    """Returns the blocks around the caller.

    A thread or a process that has inherited the context is not inside of them.
    """
    blocks = entered_blocks.get()
    if not blocks:  # Each statement of the process comes here.
        return []
    return [block for block in blocks if block._owner == (os.getpid(), threading.get_ident())]


def inherited_blocks() -> list[Block]:
    """Returns the blocks that have started the caller, and that have ended or belong to another thread."""
    own = open_blocks()
    return [block for block in entered_blocks.get() if block not in own]


@contextlib.contextmanager
def outside_of_blocks() -> Iterator[None]:
    """No connection is refused in here."""
    with entered_blocks.set(()), notes.set(()):
        yield
