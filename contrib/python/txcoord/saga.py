"""Sagas: long work as a series of global transactions, which are undone one by one if a later one fails.

A saga is a row in the table txcoord_saga.  Each step, and each undo, is a global transaction that also changes this row.
So it takes effect exactly once, whichever worker crashes.  See doc/sagas.md, and Garcia-Molina and Salem, "Sagas" (1987).
"""
from __future__ import annotations

import dataclasses
import json
import logging
import re
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Literal, Optional

from .client import Client, is_retryable, run
from .errors import Error, Hazard, Mixed, OutcomeUnknown
from .result import Result
from .transaction import Parameter, Transaction

__all__ = ["Abort", "Record", "Saga", "Step"]

Action = Callable[[Transaction, dict[str, Any]], Optional[Mapping[str, Any]]]

_COLUMNS = "id, state, step, data, failures, error, version"
_LONGEST_PAUSE = 300
_log = logging.getLogger(__name__)


class Abort(Exception):
    """A step raises it to give up at once.  The step is rolled back, and the steps before it are undone."""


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
    failures: int = 0
    error: str = ""
    version: int = 0


class Saga:
    """A kind of saga.  Any number of threads and processes may use it at once.

    rm, dialect  the resource manager that has the table
    tries        how often a step or an undo may fail
    pause        seconds after its first failure; they double each time, up to five minutes
    options      of Client.begin, for each step.  The isolation level is "read committed" unless they name one
    """

    def __init__(self, name: str, steps: Sequence[Step], *, rm: str, dialect: Literal["postgresql", "mariadb", "mysql"],
                 tries: int = 10, pause: float = 1, **options: Any) -> None:
        self._names = [step.name for step in steps]
        if not steps or not all(self._names) or len(set(self._names)) < len(steps):
            raise ValueError("a saga needs at least one step, and each step a name of its own")
        if dialect not in ("postgresql", "mariadb", "mysql"):
            raise ValueError('dialect must be "postgresql", "mariadb" or "mysql"')
        self.name = name
        self._steps, self._rm, self._dialect = tuple(steps), rm, dialect
        self._tries, self._pause = tries, pause
        self._options = {"isolation": "read committed", "name": name[:32]} | options

    def start(self, tx: Transaction, id: str, data: Mapping[str, Any]) -> bool:
        """Starts a saga if tx commits.  False: one with this id exists, and nothing has changed."""
        if self._select(tx, "id = $2", id):
            return False
        self._execute(tx, f"INSERT INTO txcoord_saga (name, due, {_COLUMNS}) VALUES ($1, $2, $3, 'running', $4, $5, 0, '', 0)",
                      self.name, _after(0), id, self._names[0], json.dumps(dict(data)))
        return True

    def work(self, client: Client) -> bool:
        """Runs the next step or undo of one saga.  False: none is due.  Call it in a loop, and sleep when it returns False.

        A step that fails is noted in the row and logged.  It raises only if it cannot use the table.
        """
        record = None
        try:
            with client.begin(**self._options) as tx:
                for record in self._select(tx, "due <= $2 ORDER BY due LIMIT 1 FOR UPDATE SKIP LOCKED", _after(0)):
                    self._write(tx, self._advance(tx, record))
        except Exception as error:
            if record is None:
                raise
            self._note_failure(client, record, error)
        return record is not None

    def get(self, client: Client, id: str) -> Optional[Record]:
        """The saga with this id."""
        return next(iter(run(client, lambda tx: self._select(tx, "id = $2", id))), None)

    def stuck(self, client: Client) -> list[Record]:
        """The sagas that need a person.  No worker takes them."""
        return run(client, lambda tx: self._select(tx, "state = $2 ORDER BY id", "stuck"))

    def resume(self, client: Client, id: str, *, step: Optional[str] = None, undo: bool = True) -> bool:
        """Lets workers go on with a stuck saga: they undo its step, or the one that is named, and those before.  undo=False:
        they run that step and those after it.  False: it is not stuck."""
        if step is not None and step not in self._names:
            raise ValueError(f"the saga {self.name} has no step {step!r}")

        def change(tx: Transaction) -> bool:
            return any(self._write(tx, dataclasses.replace(record, state="undoing" if undo else "running",
                                                           step=step or record.step, failures=0))
                       for record in self._select(tx, "id = $2 AND state = 'stuck' FOR UPDATE", id))
        return run(client, change)

    # --- what comes next

    def _advance(self, tx: Transaction, record: Record) -> Record:
        if record.step not in self._names:
            raise LookupError(f"this worker does not know the step {record.step!r}")
        place = self._names.index(record.step)
        action = self._steps[place].do if record.state == "running" else self._steps[place].undo
        data = json.loads(json.dumps(record.data))  # a step that fails must not change the record
        data |= (action(tx, data) if action else None) or {}
        if record.state == "undoing":
            return self._undo_before(dataclasses.replace(record, data=data))
        following = self._names[place + 1:place + 2] or [""]
        return Record(record.id, "running" if following[0] else "done", following[0], data, version=record.version)

    def _undo_before(self, record: Record) -> Record:
        earlier = [step.name for step in self._steps[:self._names.index(record.step)] if step.undo]
        return dataclasses.replace(record, state="undoing" if earlier else "undone", step=earlier[-1] if earlier else "",
                                   failures=0)

    def _after_failure(self, record: Record, error: Exception) -> Record:
        record = dataclasses.replace(record, failures=record.failures + 1,
                                     error=f"{record.step}: {type(error).__name__}: {error}".replace("\0", "")[:1000])
        is_refusal = isinstance(error, (Abort, Error)) and not isinstance(error, OutcomeUnknown) and not is_retryable(error)
        if isinstance(error, (Mixed, Hazard)):
            return dataclasses.replace(record, state="stuck")
        if record.state == "running" and record.step in self._names and (is_refusal or record.failures >= self._tries):
            return self._undo_before(record)
        return record if record.failures < self._tries else dataclasses.replace(record, state="stuck")

    def _note_failure(self, client: Client, record: Record, error: Exception) -> None:
        """If the step has committed after all, or another worker was faster, the row has a new version and stays."""
        after = self._after_failure(record, error)

        def change(tx: Transaction) -> bool:
            now = self._select(tx, "id = $2 FOR UPDATE", record.id) if isinstance(error, (Mixed, Hazard)) else [after]
            return any(self._write(tx, dataclasses.replace(after, data=one.data, version=one.version)) for one in now)

        if run(client, change, isolation="read committed"):
            _log.log(logging.ERROR if after.state == "stuck" else logging.WARNING, "saga %s %s is %s: %s", self.name, record.id,
                     after.state, after.error, exc_info=None if isinstance(error, (Abort, Error)) else error)

    # --- the table

    def _execute(self, tx: Transaction, sql: str, *params: Parameter) -> Result:
        """sql: has $1, $2, ... in this order."""
        return tx.execute(self._rm, sql if self._dialect == "postgresql" else re.sub(r"\$\d+", "?", sql), params)

    def _select(self, tx: Transaction, condition: str, value: Parameter) -> list[Record]:
        rows: list[dict[str, Any]] = self._execute(tx, f"SELECT {_COLUMNS} FROM txcoord_saga WHERE name = $1 AND {condition}",
                                                   self.name, value).dicts()
        return [Record(**row | {"data": json.loads(row["data"])}) for row in rows]

    def _write(self, tx: Transaction, record: Record) -> bool:
        """False: the row has another version."""
        pause = min(self._pause * 2**min(record.failures - 1, 30), _LONGEST_PAUSE) if record.failures else 0
        due = _after(pause) if record.state in ("running", "undoing") else None
        return self._execute(tx, "UPDATE txcoord_saga SET state = $1, step = $2, data = $3, failures = $4, error = $5, due = $6,"
                                 " version = version + 1 WHERE name = $7 AND id = $8 AND version = $9",
                             record.state, record.step, json.dumps(record.data), record.failures, record.error, due, self.name,
                             record.id, record.version).affected == 1


def _after(seconds: float) -> int:
    return int((time.time() + seconds) * 1000)
