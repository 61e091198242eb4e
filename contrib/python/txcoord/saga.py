"""Sagas: long work as a series of global transactions, which are undone one by one if a later one fails.

A saga is a row in the table txcoord_saga.  Each step, and each undo, is a global transaction that also changes this row.
So it takes effect exactly once, whichever worker crashes.  See doc/sagas.md, and Garcia-Molina and Salem, "Sagas" (1987).

A worker changes the row three times for each step, and only if nobody else has changed it since (its version):
1. It claims the row.  The try counts as failed from here on, so a step that hangs or kills its worker is given up, too.
2. The step's own transaction writes its gtrid, and what the step has returned.
3. When this transaction has ended everywhere, the next step becomes due.
"""
from __future__ import annotations

import contextlib
import dataclasses
import json
import logging
import re
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Literal, Optional

from .client import Client, is_retryable, run
from .codes import Code
from .errors import Error, Hazard, Mixed, OutcomeUnknown
from .result import Result
from .transaction import Parameter, Transaction

__all__ = ["Abort", "Later", "Record", "Saga", "Step"]

Action = Callable[[Transaction, dict[str, Any]], Optional[Mapping[str, Any]]]

_COLUMNS = "id, state, step, data, failures, error, gtrid, was, version"
_LONGEST_PAUSE = 300
_REFUSALS = ("22", "23", "P0001", "45000")  # SQLSTATEs: a wrong value, a constraint, RAISE, SIGNAL
_log = logging.getLogger(__name__)


class Abort(Exception):
    """A step raises it to give up at once.  The step is rolled back, and the steps before it are undone."""


class Later(Exception):
    """A step or an undo raises it to be rolled back, and to run again after so many seconds.  This is no failure."""

    def __init__(self, seconds: float) -> None:
        super().__init__(seconds)
        self.seconds = seconds


@dataclasses.dataclass(frozen=True)
class Step:
    """do and undo get the transaction and the saga's data.  What they return is added to the data, and must fit into JSON.

    The table has the name, so keep it while sagas are running.
    """
    name: str
    do: Action
    undo: Optional[Action] = None


@dataclasses.dataclass(frozen=True)
class Record:
    """A row of the table.  state: "running", then "done"; or "undoing", then "undone"; or "stuck"."""
    id: str
    state: str
    step: str
    data: dict[str, Any]
    failures: int
    error: str
    gtrid: str
    was: str
    version: int


class Saga:
    """A kind of saga.  Any number of threads and processes may use it at once.

    rm, dialect  the resource manager that has the table
    tries        how often a step or an undo may fail
    pause        seconds after its first failure; they double each time, up to five minutes
    timeout      seconds for one step.  If its worker dies, the saga waits up to twice as long
    options      of Client.begin, for each step.  The isolation level is "read committed" unless they name one
    """

    def __init__(self, name: str, steps: Sequence[Step], *, rm: str, dialect: Literal["postgresql", "mariadb", "mysql"],
                 tries: int = 10, pause: float = 1, timeout: float = 30, **options: Any) -> None:
        self._names = [_checked(step.name) for step in steps]
        if not steps or len(set(self._names)) < len(steps):
            raise ValueError("a saga needs at least one step, and each step a name of its own")
        if dialect not in ("postgresql", "mariadb", "mysql"):
            raise ValueError('dialect must be "postgresql", "mariadb" or "mysql"')
        self.name = _checked(name)
        self._steps, self._rm, self._dialect = tuple(steps), rm, dialect
        self._tries, self._pause, self._timeout = tries, pause, timeout
        self._options: dict[str, Any] = {"isolation": "read committed", "timeout": timeout, "recorded": True} | options

    def start(self, tx: Transaction, id: str, data: Mapping[str, Any]) -> bool:
        """Starts a saga if tx commits.  False: one with this id exists, and nothing has changed."""
        row = f"INTO txcoord_saga (name, due, {_COLUMNS}) VALUES ($1, $2, $3, 'running', $4, $5, 0, '', '', '', 0)"
        sql = f"INSERT {row} ON CONFLICT DO NOTHING" if self._dialect == "postgresql" else f"INSERT IGNORE {row}"
        return self._execute(tx, sql, self.name, _after(0), _checked(id), self._names[0], json.dumps(dict(data))).affected == 1

    def work(self, client: Client) -> bool:
        """Runs the next step or undo of one saga.  False: none is due.  Call it in a loop, and sleep when it returns False.

        A step that fails is noted in the row and logged.  It raises only if it cannot use the table.
        """
        record = run(client, self._claim, isolation="read committed")
        if record is None:
            return False
        if record.gtrid:  # its worker has died after the commit
            self._settle(client, record, client.outcome(record.gtrid))
        elif record.failures > self._tries:
            self._change(client, self._give_up(replace(record, failures=self._tries)))
        else:
            self._try(client, record)
        return True

    def get(self, client: Client, id: str) -> Optional[Record]:
        """The saga with this id."""
        return next(iter(run(client, lambda tx: self._select(tx, "id = $2", id))), None)

    def stuck(self, client: Client) -> list[Record]:
        """The sagas that need a person.  No worker takes them."""
        return run(client, lambda tx: self._select(tx, "state = $2 ORDER BY id", "stuck"))

    def resume(self, client: Client, id: str, *, done: bool) -> bool:
        """Lets a stuck saga go on in its direction.  done: True if you have completed its step or undo by hand; False if
        nothing of it is left, so that it must run again.  Returns False if the saga is not stuck."""
        record = self.get(client, id)
        if record is None or record.state != "stuck":
            return False
        record = replace(record, state=record.was, was="", gtrid="", failures=0)
        return self._change(client, self._following(record) if done else record)

    # --- one step

    def _claim(self, tx: Transaction) -> Optional[Record]:
        for record in self._select(tx, "due <= $2 ORDER BY due LIMIT 1 FOR UPDATE SKIP LOCKED", _after(0)):
            claimed = replace(record, failures=record.failures + 1)
            self._write(tx, claimed, self._timeout + self._pause_of(claimed))
            return replace(claimed, version=record.version + 1)
        return None

    def _try(self, client: Client, record: Record) -> None:
        with contextlib.closing(client.begin(**self._options)) as tx:
            try:
                if not self._select(tx, f"id = $2 AND version = {record.version} FOR UPDATE", record.id):
                    return
                self._run_step(tx, record)
                outcome, record = self._commit(client, tx, replace(record, gtrid=tx.gtrid, version=record.version + 1))
            except Exception as error:
                tx.close()
                self._note_failure(client, record, error)
                return
        self._settle(client, record, outcome)

    def _run_step(self, tx: Transaction, record: Record) -> None:
        if record.step not in self._names:
            raise LookupError("this worker does not know the step")
        step = self._steps[self._names.index(record.step)]
        action = step.do if record.state == "running" else step.undo
        returned = action(tx, record.data) if action else None
        if not isinstance(returned, (Mapping, type(None))):
            raise TypeError(f"a step must return None or a dict, not a {type(returned).__name__}")
        data = record.data | dict(returned or {})
        self._execute(tx, "UPDATE txcoord_saga SET data = $1, gtrid = $2, due = $3, version = version + 1"
                          " WHERE name = $4 AND id = $5", json.dumps(data), tx.gtrid, _after(2 * self._timeout), self.name, record.id)

    def _commit(self, client: Client, tx: Transaction, record: Record) -> tuple[Code, Record]:
        """Waits until every branch has ended, and keeps the claim meanwhile.  Returns the outcome and the row."""
        for _ in range(self._tries):
            try:
                tx.commit(wait=self._timeout)
                return Code.OK, record
            except (Mixed, Hazard) as error:
                return error.code, record
            except OutcomeUnknown:
                with contextlib.suppress(Error):  # the row's own branch may be the one that has not ended
                    if run(client, lambda other: self._write(other, record, 2 * self._timeout), tries=1, timeout=self._timeout / 2):
                        record = replace(record, version=record.version + 1)
        return Code.HAZARD, record

    def _settle(self, client: Client, record: Record, outcome: Code) -> None:
        """The step's transaction has written its gtrid.  Its outcome may be forgotten, but then it has ended."""
        if outcome in (Code.OK, Code.FORGOTTEN) and record.step in self._names:
            self._change(client, self._following(record))
        elif outcome in (Code.MIXED, Code.HAZARD, Code.ROLLED_BACK) or record.failures > self._tries:
            error = f"{record.step}: {record.gtrid} may not be committed everywhere: see txctl show"
            stuck = replace(record, state="stuck", was=record.state, error=error)
            if not self._change(client, stuck):  # the row's own branch was rolled back
                self._change(client, replace(stuck, version=record.version - 1))

    def _note_failure(self, client: Client, record: Record, error: Exception) -> None:
        if isinstance(error, Later):
            self._change(client, replace(record, failures=record.failures - 1), error.seconds)
            return
        text = f"{record.step}: {type(error).__name__}: {error}".replace("\0", "")
        record = replace(record, error=text.encode(errors="backslashreplace").decode()[:1000])
        _log.warning("saga %s %s: %s", self.name, record.id, record.error, exc_info=not isinstance(error, (Abort, Error)))
        if record.failures >= self._tries or (record.state == "running" and _is_refusal(error)):
            record = self._give_up(record)
        self._change(client, record, self._pause_of(record))

    # --- what comes next

    def _pause_of(self, record: Record) -> float:
        return min(self._pause * (1 << min(record.failures - 1, 30)), _LONGEST_PAUSE) if record.failures else 0

    def _following(self, record: Record) -> Record:
        """After its step or undo has succeeded."""
        if record.state == "undoing":
            return self._undo_before(record)
        step = (self._names + [""])[self._names.index(record.step) + 1]
        return replace(record, state="running" if step else "done", step=step, failures=0, error="", gtrid="")

    def _undo_before(self, record: Record) -> Record:
        step = ([""] + [step.name for step in self._steps[:self._names.index(record.step)] if step.undo])[-1]
        return replace(record, state="undoing" if step else "undone", step=step, failures=0, gtrid="")

    def _give_up(self, record: Record) -> Record:
        record = replace(record, error=record.error or f"{record.step}: its workers have died or hung")
        if record.state == "running" and record.step in self._names:
            return self._undo_before(record)
        return replace(record, state="stuck", was=record.state)

    # --- the table

    def _execute(self, tx: Transaction, sql: str, *params: Parameter) -> Result:
        """sql: has $1, $2, ... in this order."""
        return tx.execute(self._rm, sql if self._dialect == "postgresql" else re.sub(r"\$\d+", "?", sql), params)

    def _select(self, tx: Transaction, condition: str, value: Parameter) -> list[Record]:
        rows: list[dict[str, Any]] = self._execute(tx, f"SELECT {_COLUMNS} FROM txcoord_saga WHERE name = $1 AND {condition}",
                                                   self.name, value).dicts()
        return [Record(**row | {"data": json.loads(row["data"])}) for row in rows]

    def _write(self, tx: Transaction, record: Record, pause: float) -> bool:
        """Writes all but the data.  False: the row has another version."""
        due = _after(pause) if record.state in ("running", "undoing") else None
        return self._execute(tx, "UPDATE txcoord_saga SET state = $1, step = $2, failures = $3, error = $4, gtrid = $5, was = $6,"
                                 " due = $7, version = version + 1 WHERE name = $8 AND id = $9 AND version = $10",
                             record.state, record.step, record.failures, record.error, record.gtrid, record.was, due, self.name,
                             record.id, record.version).affected == 1

    def _change(self, client: Client, record: Record, pause: float = 0) -> bool:
        is_changed = run(client, lambda tx: self._write(tx, record, pause), isolation="read committed")
        if is_changed and record.state == "stuck":
            _log.error("saga %s %s is stuck: %s", self.name, record.id, record.error)
        return is_changed


def _after(seconds: float) -> int:
    return int((time.time() + seconds) * 1000)


def _checked(name: str) -> str:
    """MariaDB would cut a long one, and ignores spaces at the end."""
    if not 0 < len(name) <= 128 or name.endswith(" "):
        raise ValueError(f"a name or an id must have 1 to 128 characters, and no space at its end: {name!r}")
    return name


def _is_refusal(error: Exception) -> bool:
    """A service's refusal has no SQLSTATE."""
    if isinstance(error, Error) and error.cause == Code.ERM and not is_retryable(error):
        return not error.sqlstate or error.sqlstate.startswith(_REFUSALS)
    return isinstance(error, Abort)
