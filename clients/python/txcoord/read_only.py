# SPDX-License-Identifier: Apache-2.0
"""Lets the database refuse the writes of a connection that must not commit by itself.

A guarded connection runs read-only transactions, which also refuse SELECT ... FOR UPDATE.  In PostgreSQL, that costs
one round trip for each transaction, or two for each statement with autocommit.  In MariaDB and MySQL, it costs four
each time that the pool lends the connection.  Statements on SQLAlchemy's driver_connection bypass the guard.
"""
import contextlib
import functools
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple, NoReturn

from .block import Link, notes
from .claims import Claim, claims_against
from .codes import Code
from .context import Refusal
from .effects import plainly_reads, plainly_writes
from .enlist import is_enlisted
from .errors import Error, server_number, sqlstate_of, with_causes
from .watcher import MYSQL_IN_TRANSACTION, as_text


class _Setting(NamedTuple):
    """A setting that makes a session read-only."""

    is_on: str  # gives a row if the program has chosen the setting itself
    turn_on: tuple[str, ...]
    turn_off: str


# MariaDB's setting would leave an open transaction as it is.  The first statement fails in that case.
_MYSQL = _Setting("SHOW VARIABLES WHERE Variable_name IN ('tx_read_only', 'transaction_read_only') AND Value = 'ON'",
                  ("SET TRANSACTION READ ONLY", "SET SESSION TRANSACTION READ ONLY"),
                  "SET SESSION TRANSACTION READ WRITE")
_SQLITE = _Setting("SELECT 1 FROM pragma_query_only WHERE query_only", ("PRAGMA query_only = 1",),
                   "PRAGMA query_only = 0")
# PostgreSQL gets read-only transactions, because a pooler would pass a session's setting on to other clients.
_SETTINGS = {"mysql": _MYSQL, "mariadb": _MYSQL, "sqlite": _SQLITE}

_RESTRICTED = "txcoord.restricted"  # in a link's notes: the statement that undoes this, or "" if none is needed
_MYSQL_READ_ONLY_TRANSACTION, _SQLITE_READONLY = 1792, 8


def _is_refused_write(error: BaseException) -> bool:
    return any(sqlstate_of(one) == "25006" or server_number(one) == _MYSQL_READ_ONLY_TRANSACTION
               or getattr(one, "sqlite_errorcode", 0) == _SQLITE_READONLY for one in with_causes(error))


def _refuse_in_old_transaction() -> NoReturn:
    raise Error(Code.EPROTO, "this transaction began where it could only read: end it first, or open a new session "
                "inside of txcoord.alone()")


def is_restricted(of_link: dict[Any, Any]) -> bool:
    return _RESTRICTED in of_link


def is_beside_a_claim(of_link: dict[Any, Any]) -> bool:
    """True if a transaction may forbid the writes of the connection that has these notes."""
    return bool(notes.get()) and any(claims_against(of_link.get(Claim)))


def _refusal_of_claims(link: Link, sql: Any) -> Refusal | None:
    """Raises for a plain write.  A plain read needs no restriction, which would last until its transaction ends."""
    is_branch = is_enlisted(link.connection)
    claims = list(claims_against(link.notes.get(Claim), is_branch))
    if not claims or link.dialect is None or link.has_failed():
        return None

    text = as_text(sql.as_string(link.connection) if hasattr(sql, "as_string") else sql)
    writes = plainly_writes(text)
    if not writes and (is_branch or plainly_reads(link, text)):  # A branch cannot become read-only for a while.
        return None
    for claim in claims:
        if rm := claim.name_of(link.dialect, link.pool, link.place):
            return claim.refuse(rm) if writes else functools.partial(claim.refuse, rm)
    return None


def lift(link: Link) -> None:
    """Lets the connection's next transaction write again.  Raises the driver's errors."""
    if turn_off := link.notes.get(_RESTRICTED):
        link.run(turn_off)
    if turn_off or not link.is_in_transaction():
        link.notes.pop(_RESTRICTED, None)


def _restrict_session(link: Link, setting: _Setting) -> None:
    if is_restricted(link.notes) or link.run(setting.is_on):
        return
    for sql in setting.turn_on:
        link.run(sql)
    link.notes[_RESTRICTED] = setting.turn_off


@contextlib.contextmanager
def _restricted_transaction(link: Link) -> Iterator[None]:
    """A transaction that is older is restricted again each time, because a rollback to a savepoint can undo that."""
    was_open = link.is_in_transaction()
    if link.has_failed() or (was_open and is_restricted(link.notes)):
        yield
        return

    if was_open or not link.connection.autocommit:
        link.run("SET TRANSACTION READ ONLY")
        if link.is_in_transaction():  # After a COMMIT as SQL, psycopg2 begins no further transaction.
            if not was_open:
                link.notes[_RESTRICTED] = ""
            yield
            return

    link.run("BEGIN READ ONLY")
    try:
        yield
    finally:
        with contextlib.suppress(Exception):  # The statement's own error tells more.
            link.run("COMMIT")


class ReadingCursor:
    """Stands for a cursor of the DB-API whose statements must only read."""

    _cursor: Any
    _link: Link
    _kind: str
    _refuse: Refusal | None
    _was_restricted: bool

    def __init__(self, cursor: Any, link: Link, kind: str, refuse: Refusal | None) -> None:
        """kind: the framework's name of the database.  refuse: with None, only claims restrict the connection."""
        vars(self).update(_cursor=cursor, _link=link, _kind=kind, _refuse=refuse,
                          _was_restricted=is_restricted(link.notes))

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._cursor, name)
        if name in ("execute", "executemany", "executescript", "callproc", "copy_expert", "copy_from"):
            return functools.partial(self._execute, attribute)
        if name in ("copy", "stream"):  # These two methods of psycopg return before their statement runs.
            return functools.partial(self._copy if name == "copy" else self._stream, attribute)
        return attribute

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._cursor, name, value)

    def __iter__(self) -> Iterator[Any]:
        yield from self._cursor

    def __enter__(self) -> ReadingCursor:
        return self

    def __exit__(self, *error: object) -> None:
        self._cursor.close()

    def _execute(self, execute: Callable[..., Any], /, *arguments: Any, **more: Any) -> Any:
        with self._reading(arguments):
            return execute(*arguments, **more)

    @contextlib.contextmanager
    def _copy(self, copy: Callable[..., Any], /, *arguments: Any, **more: Any) -> Iterator[Any]:
        with self._reading(arguments), copy(*arguments, **more) as data:
            yield data

    def _stream(self, stream: Callable[..., Any], /, *arguments: Any, **more: Any) -> Iterator[Any]:
        with self._reading(arguments):
            yield from stream(*arguments, **more)

    @contextlib.contextmanager
    def _reading(self, arguments: Sequence[Any]) -> Iterator[None]:
        refuse = self._refuse or _refusal_of_claims(self._link, arguments[0] if arguments else "")
        try:
            with self._restriction(refuse):
                yield
        except Exception as error:
            if _is_refused_write(error) and (refuse or self._was_restricted):
                (refuse or _refuse_in_old_transaction)()
            raise

    def _restriction(self, refuse: Refusal | None) -> contextlib.AbstractContextManager[None]:
        if is_enlisted(self._link.connection):  # Its global transaction is read-only.
            pass
        elif refuse is None:
            lift(self._link)
        elif self._kind == "postgresql":
            return _restricted_transaction(self._link)
        elif self._kind not in _SETTINGS:  # Nothing tells a read from a write here.
            refuse()
        else:
            try:
                _restrict_session(self._link, _SETTINGS[self._kind])
            except Exception as error:
                if server_number(error) == MYSQL_IN_TRANSACTION:  # It may have written, or may yet write.
                    refuse()
                raise
        return contextlib.nullcontext()
