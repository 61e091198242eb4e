# SPDX-License-Identifier: Apache-2.0
"""A transaction that only reads, and sees each global transaction in all of its databases or in none
(doc/guide/isolation.md)."""
import contextlib
import itertools
import os
from collections.abc import Callable, Iterable, Mapping
from ctypes import byref
from typing import Any, NamedTuple, Optional

from .codes import Code
from .drivers import IN_TRANSACTION, MYSQL_LOST, POSTGRESQL, Reply
from .enlist import Enlisted
from .errors import Error, RolledBack
from .native import (ErrorInfo, Server, SnapshotOptions, encode, lib, make_error, milliseconds, plain_error, text,
                     tx_snapshot)
from .shared_handle import SharedHandle
from .transaction import Transaction
from .uninterrupted import in_callers_hub, interruptible, uninterrupted
from .watcher import MYSQL_IN_TRANSACTION

# This savepoint exists for as long as the connection's transaction is the one that has the snapshot.
_SAVEPOINT = "txcoord_snapshot"
# PostgreSQL shows a table as empty whose file is another one than in the snapshot, or whose name belonged to another
# table.  Users' objects begin with the oid 16384.
_REWRITTEN = """WITH read AS MATERIALIZED (SELECT relation, (pg_catalog.pg_identify_object_as_address(
    'pg_catalog.pg_class'::pg_catalog.regclass, relation, 0)).object_names::pg_catalog.name[] AS names
    FROM pg_catalog.pg_locks WHERE pid = pg_catalog.pg_backend_pid() AND relation >= 16384)
    SELECT coalesce(min(names[2]::text), '') FROM read WHERE (SELECT relkind IN ('r', 'm')
    AND relfilenode <> pg_catalog.pg_relation_filenode(oid) FROM pg_catalog.pg_class WHERE oid = relation)
    OR (SELECT relkind IN ('r', 'm', 'p') AND c.oid <> relation FROM pg_catalog.pg_class c
    JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace WHERE (nspname, relname) = (names[1], names[2]))"""


class Request(NamedTuple):
    """The arguments of Client.snapshot that Client.begin does not have."""

    rms: Iterable[str]
    connections: Mapping[str, Any]
    during: Optional[Callable[[], Any]]
    wait: Optional[float]
    pause: Optional[float]


class Reader(Enlisted):
    """A connection of the program that reads a snapshot.  The library gives the SQL, but never calls the connection."""

    NEEDS_REFUSALS = False  # check notices every end of the transaction
    REFUSAL = "the program called {} on a connection that reads a snapshot: leave the snapshot's block instead"

    def __init__(self, rm: str, connection: Any, gtrid: str) -> None:
        super().__init__(rm, connection)
        self._gtrid = gtrid
        self.server = Server.POSTGRESQL
        self._has_begun = False
        self._undo_setting = ""

    def _error(self, code: Code, said: str, reply: Reply = Reply()) -> Error:
        return make_error(ErrorInfo(code, reply.native, reply.sqlstate.encode(), self.rm.encode(), said.encode()),
                          self._gtrid)

    def _execute(self, sql: str) -> str:
        """Returns the first value of the result as text, or ""."""
        reply = self.driver.run(sql)
        if reply.native == MYSQL_IN_TRANSACTION:
            raise self._error(Code.EPROTO, IN_TRANSACTION)
        if reply.has_failed:
            raise self._error(Code.ERMFAIL if reply.lost or reply.native in MYSQL_LOST else Code.ERM,
                              reply.text or "the connection was lost", reply)
        value = reply.values[0] if reply.values else ""
        return text(bytes(value)) if isinstance(value, (bytes, bytearray)) else str(value)

    @in_callers_hub
    def open(self) -> None:
        """Does all that need not happen while commits pause.  release must follow, also after an error."""
        self.begin()
        if self.driver.dialect == POSTGRESQL:
            return
        self.server = Server.MARIADB if "MariaDB" in self._execute("SELECT VERSION()") else Server.MYSQL
        # Without this setting, a locking read returns newer rows.  MySQL and older versions of MariaDB lack it.
        if self.driver.run("SELECT 1 FROM DUAL WHERE NOT @@innodb_snapshot_isolation").values:
            self._execute("SET SESSION innodb_snapshot_isolation = ON")
            self._undo_setting = "SET SESSION innodb_snapshot_isolation = OFF"

    @in_callers_hub
    def take(self, statements: list[str]) -> None:
        """Runs the statements of txc_tx_snapshot_sql, in place of the snapshot of an earlier attempt."""
        if self._has_begun and self.server == Server.POSTGRESQL:
            # ROLLBACK AND CHAIN replaces BEGIN, because the driver stays in its transaction.
            statements = ["ROLLBACK AND CHAIN", *statements[1:]]
        elif self._has_begun:
            statements = ["ROLLBACK", *statements]
        for sql in statements:
            value = self._execute(sql)
            self._has_begun = True
        if value != "1":
            raise self._error(Code.EINVAL,
                              "the connection leads to a standby, or to another database than the agent's: connect "
                              "to the primary of this resource manager")

    @in_callers_hub
    def keep(self) -> None:
        """Marks the connection's transaction, for check."""
        self._execute(f"SAVEPOINT {_SAVEPOINT}")
        self.driver.watcher.refused = lambda _reason: self.refused("COMMIT or ROLLBACK")

    @in_callers_hub
    def check(self) -> None:
        """Raises RolledBack unless the connection is still in the transaction that has the snapshot."""
        self.driver.watcher.refused = None
        table = ""
        if self.server == Server.POSTGRESQL:
            with contextlib.suppress(Error):  # The question fails after an error that the program has caught.
                table = self._execute(_REWRITTEN)
        if table:
            raise RolledBack(Code.ROLLED_BACK, f"the table {table} was truncated, rewritten or replaced after the "
                             "snapshot began: discard what was read", rm=self.rm, gtrid=self._gtrid, retryable=True)
        try:
            self._execute(f"ROLLBACK TO SAVEPOINT {_SAVEPOINT}")
        except Error as error:
            raise RolledBack(Code.ROLLED_BACK,
                             "the connection has lost its snapshot inside of the block, by COMMIT, ROLLBACK, an error "
                             f"or a new session: discard what was read ({error.text})", rm=self.rm, gtrid=self._gtrid,
                             retryable=error.retryable, cause=error.code) from None

    @in_callers_hub
    def release(self, discard: bool = False) -> None:
        """Gives the connection back as it was.  May be called again."""
        self.driver.watcher.refused = None
        if self._process == os.getpid():
            with self.kept:
                if self._has_begun:
                    self.driver.run("ROLLBACK")
                if self._undo_setting:
                    self.driver.run(self._undo_setting)
        super().release(discard)


class Snapshot(Transaction):
    """A transaction that only reads; Client.snapshot makes one.  Both commit and rollback end it."""

    def __init__(self, shared: SharedHandle, handle: int, request: Request) -> None:
        self.request = request
        self._readers: list[Reader] = []
        self._has_started = False  # the library was asked for the snapshot
        self.rms: tuple[str, ...] = ()  # the resource managers that it covers
        super().__init__(shared, handle)

    def __repr__(self) -> str:
        return f"<txcoord.Snapshot {self.gtrid}>"

    def __enter__(self) -> "Snapshot":
        super().__enter__()
        return self

    @interruptible
    def enlist(self, rm: str, connection: Any) -> None:
        """Is refused: pass the connection to Client.snapshot."""
        self._refuse_forked()
        with self._lock:
            if self._has_started:
                raise plain_error(Code.EPROTO,
                                  "a connection cannot join a snapshot later: pass it to Client.snapshot, in "
                                  "connections", self.gtrid)
            reader = Reader(rm, connection, self.gtrid)
            self._readers.append(reader)
            self.enlisted.append(reader)
            reader.open()

    def take_snapshot(self) -> None:
        """Returns when the snapshot is whole.

        After an exception the caller must end the transaction, because commits may pause.
        """
        for rm, connection in self.request.connections.items():
            self.enlist(rm, connection)
        while self.advance() and self.request.during:
            self.request.during()

    @interruptible
    def advance(self) -> bool:
        """Returns True if the function `during` must run now, and False when the snapshot is whole."""
        request = self.request
        names = [encode(name, "the name of a resource manager")
                 for name in (*request.rms, *(reader.rm for reader in self._readers))]
        rms = b",".join(dict.fromkeys(names)) if names else None
        options = SnapshotOptions(milliseconds(request.wait, "wait"), milliseconds(request.pause, "pause"),
                                  bool(self._readers or request.during))
        with self._lock:
            self._has_started = True
            while (code := self._ask(tx_snapshot, rms, byref(options))) == Code.PENDING:
                for reader in self._readers:
                    reader.take(self._sql(reader))
                if request.during:
                    return True
            if code != Code.OK:
                raise self._error()
            for reader in self._readers:
                reader.keep()
            covered = (lib.txc_tx_snapshot_rm(self._handle, i) for i in itertools.count())
            self.rms = tuple(map(text, itertools.takewhile(bool, covered)))
        return False

    def _sql(self, reader: Reader) -> list[str]:
        statements = lib.txc_tx_snapshot_sql(self._handle, reader.rm.encode(), reader.server)
        if not statements:
            raise self._error()
        return [text(sql) for sql in itertools.takewhile(bool, statements)]

    @uninterrupted
    def commit(self, *, wait: Optional[float] = None) -> None:
        """Ends the snapshot.

        Raises RolledBack if a read has failed, or if one of the program's connections has lost its snapshot.
        """
        self._refuse_forked()
        with self._lock, contextlib.ExitStack() as stack:
            stack.callback(self._close_readers)
            try:
                for reader in self._readers:
                    reader.check()
            except Error as error:
                self._roll_back(error)
                raise
            super().commit(wait=wait)

    @uninterrupted
    def rollback(self) -> None:
        """Ends the snapshot."""
        try:
            super().rollback()
        finally:
            self._close_readers()

    def _free(self) -> None:
        super()._free()  # first, because this ends a pause of commits
        self._close_readers()

    def _report_abort(self) -> None:
        """The library does not know the readers.  Their check finds a rollback."""

    def _close_readers(self) -> None:
        with self._lock:
            while self._readers:
                self._readers.pop().release()
