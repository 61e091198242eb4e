# SPDX-License-Identifier: Apache-2.0
"""Sagas: long work as a series of global transactions, which are undone one by one if a later one fails.

See doc/guide/sagas-and-messages.md, and Garcia-Molina and Salem, "Sagas" (1987).

A saga is a row in the table txcoord_saga.  The row lists the saga's steps by name, as they were when it started.  Only
this list decides what runs and what is undone; a worker's own list only supplies the functions.  The states are:

  running   The first pending step is next.  Leads to done; or to undoing, as soon as the column `reason` is not empty.
  undoing   The last step that is done and has an undo is next.  Leads to undone.
  stuck     The saga cannot go on, and `error` says why.  Saga.resume leads back to the state in `was`.  If a worker
            only
            lacked the step, the row stays due, and any worker that has the step resumes the saga.
  done      All steps have run.  This is final.
  undone    No step is left to undo.  This is final.

Each step, and each undo, takes three transactions:

1. A worker claims the row.  The try counts as failed from here on, so a step that hangs or kills its worker is given
up.
2. The step's own transaction records the step and its result in the row, with its gtrid.  So the step takes effect
   exactly once, whichever worker crashes.
3. When this transaction has ended everywhere, the worker clears the gtrid and the claim.  The next step is then due.

A claim lasts until the row is due again.  A worker changes the row only while the row has its claim.  All times come
from the clock of the table's database.

The worker changes the row through the agent, so a step must not use last=True or tx.enlist in that database.  Changes
to a step's argument, and the result of an undo, are dropped.

A saga that has started keeps its steps and their order, and runs their present functions.  So a later step must also
work without the result of a step that was inserted since.  An undo that is added counts only for steps that run
afterwards, and one that is removed is still needed for steps that have run.
"""
import contextlib
import copy
import dataclasses
import inspect
import json
import logging
import re
import uuid
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Literal, Optional, Union, cast

from .block import Block, open_blocks
from .client import Client, guarding_locks, run
from .codes import Code, CommitReturn, Isolation, Mode
from .drivers import Rows
from .errors import Error, Hazard, LockLost, Mixed, OutcomeUnknown
from .propagation import PRESENT, transaction_of
from .retryable import is_retryable
from .tracing import without_spans
from .transaction import Transaction, lost_block

__all__ = ["Abort", "Later", "Progress", "Record", "Saga", "Step"]

_Parameter = Union[None, str, int]

# Milliseconds since 1970 at the start of the statement, in any time zone.  PostgreSQL's now() would be the start of the
# transaction, and MariaDB's UNIX_TIMESTAMP(NOW()) is ambiguous in the hour in which summer time ends.
_NOW_IN_POSTGRESQL = "CAST(floor(extract(epoch FROM statement_timestamp()) * 1000) AS bigint)"
_NOW_IN_MARIADB = "(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)) DIV 1000)"

# A row that exceeded the agent's result_size would make every claim fail.  So a text of more than 4 MiB is read as
# NULL.
_COLUMNS = ("id, state, step, reason, error, failures, was, gtrid, claim, deadline - NOW AS left_ms,"
            " CASE WHEN octet_length(input) <= 4194304 THEN input END AS input,"
            " CASE WHEN octet_length(steps) <= 4194304 THEN steps END AS steps")
_LONGEST_PAUSE = 300
_LONGEST_TIME = 30 * 365 * 86400  # less than time.time(), so that a point in time is not taken for a number of seconds
_DELETED_AT_ONCE = 1000
_REFUSALS = ("22", "23", "P0001", "45000")  # SQLSTATEs: a wrong value, a constraint, RAISE, SIGNAL
_log = logging.getLogger(__name__)


class Abort(Exception):
    """A step raises Abort to give up at once.  The step is rolled back, and the steps before it are undone."""


class Later(Exception):
    """A step or an undo raises Later to be rolled back, and to run again after so many seconds.

    This is no failure, and the count of the step's failures starts anew.
    """

    def __init__(self, seconds: float) -> None:
        super().__init__(seconds)
        _milliseconds(seconds)  # A wrong value must fail in the step, and not when the worker writes the row.
        self.seconds = seconds


@dataclasses.dataclass(frozen=True)
class Step:
    """A step.  Both functions get the transaction, and a copy of the saga's input with results added to it.

    name  stands in the rows of sagas, so keep it for as long as they run
    do    gets the results of the earlier steps.  It returns its own result: None, or a dict that fits into JSON
    undo  gets the results up to and including that of its own step, but none of a later step
    """
    name: str
    do: Callable[[Transaction, dict[str, Any]], Optional[Mapping[str, Any]]]
    undo: Optional[Callable[[Transaction, dict[str, Any]], object]] = None


@dataclasses.dataclass(frozen=True)
class Progress:
    """One step of one saga.  state: "pending", "done" or "undone".  has_undo: the step had an undo when it ran."""
    name: str
    state: str = "pending"
    result: dict[str, Any] = dataclasses.field(default_factory=dict)
    has_undo: bool = False


@dataclasses.dataclass(frozen=True)
class Record:
    """A row of the table.  saga.sql also explains the other columns, which are for the workers.

    state     "running", then "done"; or "undoing", then "undone"; or "stuck"
    step      the step that runs next, or is undone next; empty at the end
    input     what the saga was started with
    steps     all steps of this saga, in their order
    reason    why the saga is undone, or will be
    error     why the saga is stuck, or why the last try of its step has failed
    failures  of this step, in a row
    damage    why input or steps cannot be read; both are empty then
    """
    id: str
    state: str
    step: str
    input: dict[str, Any]
    steps: tuple[Progress, ...]
    reason: str
    error: str
    failures: int
    damage: str
    was: str
    gtrid: str
    claim: str
    left_ms: Optional[int] = dataclasses.field(compare=False)  # until the deadline, when the row was read

    @property
    def data(self) -> dict[str, Any]:
        """The input, with the results of all steps that have run."""
        return _merged(self.input, self.steps)


_Within = Union[Transaction, Block]


def _block_or_transaction(within: Any) -> _Within:
    """The sessions of a called service share one transaction, so only the block tells whose savepoint is meant."""
    if within is None and (blocks := open_blocks()):
        return blocks[-1]
    session = getattr(within, "sync_session", within)
    if hasattr(session, "global_block"):
        return cast(Block, session.global_block())
    if (tx := transaction_of(PRESENT if within is None else within)) is None:
        raise Error(Code.EPROTO, "the saga is outside of a transaction: pass one, or a GlobalSession")
    return tx


class Saga:
    """A kind of saga.  Any number of threads and processes may use it at once.

    steps        the steps of the sagas that `start` starts.  A saga keeps the steps that it was started with
    retired      former steps, which sagas that were started earlier may still have to run or to undo
    rm, dialect  the resource manager that has the table
    tries        how often a step or an undo may fail in a row
    pause        seconds after its first failure; they double each time, up to five minutes
    timeout      seconds for one step.  If its worker dies, the saga waits for this time and the pause, or for twice
                 this time
    isolation    of each step's transaction, as in Client.begin
    mode         the commit protocol of each step's transaction, as in Client.begin
    unguarded    a worker inside of the block of a lock goes on even if that lock is lost
    """

    def __init__(self, name: str, steps: Sequence[Step], *, rm: str, dialect: Literal["postgresql", "mariadb", "mysql"],
                 retired: Sequence[Step] = (), tries: int = 10, pause: float = 1, timeout: float = 30,
                 isolation: Union[Isolation, str] = "read committed", mode: Union[Mode, str] = Mode.TWO_PHASE,
                 unguarded: bool = False) -> None:
        self._steps = {_checked(step.name): step for step in (*steps, *retired)}
        if not steps or len(self._steps) < len(steps) + len(retired):
            raise ValueError("a saga needs at least one step, and each step a name of its own")
        if dialect not in ("postgresql", "mariadb", "mysql"):
            raise ValueError('dialect must be "postgresql", "mariadb" or "mysql"')
        if tries < 1:
            raise ValueError("tries must be at least 1")
        self.name = _checked(name)
        self._plan = [Progress(step.name) for step in steps]
        self._actions: dict[str, Callable[[Transaction, dict[str, Any]], object]] = {}  # by the state and the step
        for step in self._steps.values():
            self._actions[f"running {step.name}"] = step.do
            if step.undo:
                self._actions[f"undoing {step.name}"] = step.undo
        self._rm, self._is_postgresql = rm, dialect == "postgresql"
        self._tries, self._pause, self._timeout = tries, pause, timeout
        self._options: dict[str, Any] = {"isolation": isolation, "mode": mode, "timeout": timeout, "recorded": True,
                                         "unguarded": unguarded}

    def start(self, tx: Any, id: str, data: Mapping[str, Any], *, deadline: Optional[float] = None) -> bool:
        """Starts a saga if tx commits.  Returns False, and changes nothing, if a saga with this id exists.

        tx: a Transaction; a GlobalSession; or None inside of Django's block.
        deadline: after so many seconds no further step begins, and the saga is undone.
        """
        tx = _block_or_transaction(tx)
        row = ("INTO txcoord_saga (name, id, state, step, input, steps, due, deadline, reason, error, failures, was, "
               "gtrid, claim) VALUES (?, ?, 'running', ?, ?, ?, NOW, NOW + ?, '', '', 0, '', '', '')")
        sql = f"INSERT {row} ON CONFLICT DO NOTHING" if self._is_postgresql else f"INSERT IGNORE {row}"
        return self._execute(tx, sql, self.name, _checked(id), self._plan[0].name, json.dumps(dict(data)),
                             _encoded(self._plan), None if deadline is None else _milliseconds(deadline)).affected == 1

    def cancel(self, tx: Any, id: str, reason: str = "it was cancelled") -> bool:
        """If tx commits, no further step of the saga runs, and the workers undo it.  Waits for a step that is running.

        Returns True if the saga will be undone, or has been.  Returns False if its last step has run, or if there is no
        such saga.  A saga that is stuck must still be resumed.  Raises ValueError if the row cannot be read.
        tx: as for start.
        """
        tx = _block_or_transaction(tx)
        record = self._lock_readable(tx, id)
        if record is None:
            return False
        if record.reason:
            return True
        if record.state == "done" or all(step.state != "pending" for step in record.steps):
            return False
        # The time `due` of a claimed row is the end of its claim, and must stay.  Its worker finds the reason by
        # itself.
        self._execute(tx,
                      "UPDATE txcoord_saga SET reason = ?, due = CASE WHEN state = 'running' AND claim = '' THEN NOW"
                      " ELSE due END WHERE name = ? AND id = ?", _storable(reason) or "it was cancelled", self.name,
                      id)
        return True

    def work(self, client: Client) -> bool:
        """Runs the next step or undo of one saga.  False: none is due.  Call it in a loop, and sleep when it returns
        False.

        A step that fails is noted in the row and logged.  This method raises Error if it cannot reach the coordinator
        or the table.  It can then be called again.  Inside of the block of a lock, it raises LockLost instead of
        running a step without that lock.
        """
        guarding_locks(self._options["mode"], self._options["unguarded"])  # A refusal must not cost a step its tries.
        with without_spans():  # An idle worker asks several times a second.
            record = run(client, self._claim, isolation="read committed", unguarded=self._options["unguarded"])
        if record is None:
            return False
        if not record.claim:
            self._report(record)
        elif record.gtrid:  # The step's worker has died after the commit.
            self._settle(client, record, client.outcome(record.gtrid))
        else:
            self._try(client, record)
        return True

    def get(self, client: Client, id: str) -> Optional[Record]:
        """Returns the saga with this id, or None."""
        return run(client, lambda tx: self._select(tx, "id = ?", _checked(id)))

    def stuck(self, client: Client) -> list[Record]:
        """Returns the sagas that are stuck.  The error of each says why."""
        def read(tx: Transaction) -> list[Record]:
            ids = self._execute(tx, "SELECT id FROM txcoord_saga WHERE name = ? AND state = 'stuck' ORDER BY id",
                                self.name)
            # All rows together could exceed the agent's result_size.
            records = [self._select(tx, "id = ? AND state = 'stuck'", str(row["id"])) for row in ids.dicts]
            return [record for record in records if record]

        return run(client, read)

    def resume(self, client: Client, id: str, *, done: bool, result: Optional[Mapping[str, Any]] = None) -> bool:
        """Lets a stuck saga go on in its direction.  Returns False if the saga is not stuck.

        done: True if you have completed its step or undo by hand; False if nothing of it is left, so that it must run
        again.
        result: of a step that you have completed.  Raises ValueError if the row cannot be read.
        """
        def change(tx: Transaction) -> bool:
            record = self._lock_readable(tx, id)
            if record is None or record.state != "stuck":
                return False
            record = replace(record, state=record.was, was="")
            record = self._completed(record, result) if done else _not_completed(record)
            self._execute(tx, "UPDATE txcoord_saga SET steps = ? WHERE name = ? AND id = ?", _encoded(record.steps),
                          self.name, id)
            self._release(tx, _advanced(record))
            return True

        return run(client, change, isolation="read committed")

    def delete_ended(self, client: Client, *, older_than: float) -> int:
        """Deletes the sagas that have been done or undone for so many seconds, and returns their number.

        `start` takes the id of a deleted saga for a new one.  So keep sagas for as long as a request may be repeated.
        """
        old = f"FROM txcoord_saga WHERE name = ? AND ended <= NOW - ? ORDER BY ended, id LIMIT {_DELETED_AT_ONCE}"
        sql = f"DELETE {old}"
        if self._is_postgresql:
            sql = f"DELETE FROM txcoord_saga WHERE (name, id) IN (SELECT name, id {old} FOR UPDATE SKIP LOCKED)"
        age, total = _milliseconds(older_than), 0
        while True:
            deleted = run(client, lambda tx: self._execute(tx, sql, self.name, age).affected,
                          isolation="read committed")
            total += deleted
            if deleted < _DELETED_AT_ONCE:
                return total

    # --- one step

    def _claim(self, tx: Transaction) -> Optional[Record]:
        """Claims a row that is due.

        If its step must not run, changes its state instead, and returns it without a claim.
        """
        marks = ", ".join("?" * len(self._actions))
        record = self._select(tx,
                              f"due <= NOW AND (state IN ('running', 'undoing') OR CONCAT(was, ' ', step) IN ({marks}))"
                              " ORDER BY due LIMIT 1 FOR UPDATE SKIP LOCKED", *self._actions)
        if record is None:
            return None
        if record.state == "stuck":
            record = replace(record, state=record.was, was="", error="")
        instead = self._instead_of_try(record)
        if instead:
            return self._release(tx, instead)
        if not record.gtrid and _action_name(record) not in self._actions:
            # The row stays due, because a worker with other code may have the step.
            lacking = "step" if record.state == "running" else "undo for the step"
            record = _stuck(record, f"a worker has no {lacking} {record.step!r}: start a worker that has it in `steps` "
                            "or `retired`")
            return self._write(tx, replace(record, claim=""), 0)
        record = replace(record, claim=uuid.uuid4().hex, failures=record.failures + 1)
        return self._write(tx, record, _milliseconds(self._timeout + self._pause_of(record)))

    def _instead_of_try(self, record: Record) -> Optional[Record]:
        """Returns what becomes of a due saga that gets no further try, or None."""
        if record.damage:
            return _damaged(record)
        if record.gtrid:  # The step may have taken effect, so nothing can be undone before its outcome is known.
            return mixed_error(record, record.gtrid) if record.failures >= self._tries else None
        if record.state == "running" and record.reason:
            return _advanced(record)
        if _is_past_deadline(record):
            return _advanced(replace(record, reason=f"the deadline has passed before the step {record.step!r}"))
        if record.failures >= self._tries:
            return _given_up(record, record.error or f"{record.step}: its workers have died or hung")
        return None

    def _try(self, client: Client, record: Record) -> None:
        # The decision is not enough, because a service can still fail to confirm this step.
        with contextlib.closing(client.begin(commit_return=CommitReturn.ONLY_COMPLETED, **self._options)) as tx:
            tx.trace.note("txcoord.saga", self.name)
            tx.trace.note("txcoord.saga.step", _action_name(record))
            try:
                locked = self._select(tx, "id = ? FOR UPDATE", record.id)
                if locked is None or locked != record or _is_past_deadline(locked):
                    # Since the claim, a cancel, the deadline or another worker has come.  The next claim decides.
                    raise Later(0)
                self._run_step(tx, record)
            except Exception as error:
                if not isinstance(error, Later):
                    tx.trace.note_error(error)
                self._end_failed_try(client, tx, record, error)
                return
            try:
                outcome = self._commit(client, tx, record)
            except Error as error:
                tx.close()
                if isinstance(error, LockLost) and lost_block(tx, error):  # The step is not at fault.
                    self._change(client, record, lambda row: replace(row, failures=record.failures - 1))
                    raise
                self._note_failure(client, record, error)
                return
        self._settle(client, replace(record, gtrid=tx.gtrid), outcome)

    def _end_failed_try(self, client: Client, tx: Transaction, record: Record, error: Exception) -> None:
        """Rolls back.

        If a part of the step is committed nevertheless, another try would repeat it: the saga is stuck.
        """
        if tx.outcome is None:
            with contextlib.suppress(Error):  # Unlike close, rollback sets tx.outcome.
                tx.rollback()
        tx.close()
        if tx.outcome in (None, Code.ROLLED_BACK):
            self._note_failure(client, record, error)
        elif tx.outcome in (Code.MIXED, Code.HAZARD):
            self._change(client, record, lambda row: mixed_error(row, tx.gtrid))
        else:
            text = f"{record.step}: the step itself has called commit on {tx.gtrid}, so it is not recorded: " \
                "remove this call"
            self._change(client, record, lambda row: _stuck(row, text))

    def _run_step(self, tx: Transaction, record: Record) -> None:
        visible = record.steps[:_position(record) + 1]
        returned = self._actions[_action_name(record)](tx, copy.deepcopy(_merged(record.input, visible)))
        if inspect.isawaitable(returned) or inspect.isgenerator(returned) or inspect.isasyncgen(returned):
            raise TypeError("the body of the function has not run: a step or an undo must use neither `async def` "
                            "nor `yield`")
        if record.state == "undoing" or returned is None:
            record = self._completed(record, None)
        elif isinstance(returned, Mapping):
            record = self._completed(record, returned)
        else:
            raise TypeError(f"a step must return None or a dict, not a {type(returned).__name__}")
        self._execute(tx, "UPDATE txcoord_saga SET steps = ?, gtrid = ?, failures = 0, due = NOW + ? WHERE name = ? "
                      "AND id = ?",
                      _encoded(record.steps), tx.gtrid, _milliseconds(2 * self._timeout), self.name, record.id)

    def _commit(self, client: Client, tx: Transaction, record: Record) -> Code:
        """Waits until every branch has ended, and renews the claim meanwhile.  Returns the outcome."""
        def renew(other: Transaction) -> None:
            self._execute(other, "UPDATE txcoord_saga SET due = NOW + ? WHERE name = ? AND id = ? AND claim = ?",
                          _milliseconds(2 * self._timeout), self.name, record.id, record.claim)

        for _ in range(self._tries):
            try:
                tx.commit(wait=self._timeout)
                return Code.OK
            except (Mixed, Hazard) as error:
                return error.code
            except OutcomeUnknown:
                with contextlib.suppress(Error):  # The row's own branch may be the one that has not ended.
                    run(client, renew, tries=1, timeout=self._timeout / 2, isolation="read committed", unguarded=True)
        return Code.HAZARD

    def _settle(self, client: Client, record: Record, outcome: Code) -> None:
        """Acts on the outcome of the step's transaction.

        If it is not known yet, a worker asks when the claim has ended.
        """
        if outcome in (Code.OK, Code.FORGOTTEN):  # The coordinator forgets only transactions that have ended.
            self._change(client, record, _advanced)
        elif outcome in (Code.MIXED, Code.HAZARD, Code.ROLLED_BACK):
            self._change(client, record, lambda row: mixed_error(row, record.gtrid))

    def _note_failure(self, client: Client, record: Record, error: Exception) -> None:
        if isinstance(error, Later):
            self._change(client, record, lambda row: replace(row, failures=0, error=""), error.seconds)
            return
        text = _storable(f"{record.step}: {type(error).__name__}: {error}")
        _log.warning("saga %s %s: %s", self.name, record.id, text, exc_info=not isinstance(error, (Abort, Error)))
        if record.failures >= self._tries or (record.state == "running" and _is_refusal(error)):
            self._change(client, record, lambda row: _given_up(row, text))
        else:
            self._change(client, record, lambda row: replace(row, error=text), self._pause_of(record))

    def _pause_of(self, record: Record) -> float:
        doublings = max(0, min(record.failures - 1, 30))
        return min(self._pause * (1 << doublings), _LONGEST_PAUSE)

    def _completed(self, record: Record, result: Optional[Mapping[str, Any]]) -> Record:
        """Records that the step or the undo has taken effect.  Without a result, the step keeps the one that it has."""
        if record.state == "undoing":
            return _with_step(record, state="undone")
        if result is not None:
            record = _with_step(record, result=dict(result))
        step = self._steps.get(record.step)  # A person can complete an unknown step, which may need an undo.
        return _with_step(record, state="done", has_undo=step is None or step.undo is not None)

    def _report(self, record: Record) -> None:
        if record.state == "stuck":
            _log.error("saga %s %s is stuck: %s", self.name, record.id, record.error)

    # --- the table

    def _execute(self, tx: _Within, sql: str, *params: _Parameter) -> Rows:
        """Runs a statement in the transaction's branch at the table's database, on whichever connection that is.

        sql: has ? for each parameter, and NOW for the database's time.
        """
        sql = sql.replace("NOW", _NOW_IN_POSTGRESQL if self._is_postgresql else _NOW_IN_MARIADB)
        block, tx = (tx, tx.tx) if isinstance(tx, Block) else (tx.block(), tx)
        if block and not block.has_ended and (rows := block.query(self._rm, sql, params)):
            return cast(Rows, rows)
        tx._claim_batch()
        for enlisted in tx.enlisted:
            if enlisted.rm == self._rm and enlisted.is_held:
                return enlisted.driver.query(sql, params)

        if self._is_postgresql:
            numbers = iter(range(1, len(params) + 1))
            sql = re.sub(r"\?", lambda _: f"${next(numbers)}", sql)
        result = tx.execute(self._rm, sql, params)
        return Rows(result.affected, result.dicts())

    def _select(self, tx: _Within, condition: str, *params: _Parameter) -> Optional[Record]:
        rows = self._execute(tx, f"SELECT {_COLUMNS} FROM txcoord_saga WHERE name = ? AND {condition}", self.name,
                             *params).dicts
        return _decoded(rows[0]) if rows else None

    def _lock_readable(self, tx: _Within, id: str) -> Optional[Record]:
        record = self._select(tx, "id = ? FOR UPDATE", _checked(id))
        if record and record.damage:
            raise ValueError(f"saga {self.name} {id}: {record.damage}; repair its row first")
        return record

    def _write(self, tx: _Within, record: Record, due_ms: Optional[int]) -> Record:
        """Writes the state of a row that tx has locked.  due_ms: the time until a worker takes the row; None: never."""
        ended = "NOW" if record.state in ("done", "undone") else "NULL"
        self._execute(tx, "UPDATE txcoord_saga SET state = ?, step = ?, reason = ?, error = ?, failures = ?, was = ?, "
                      "gtrid = ?,"
                          f" claim = ?, due = NOW + ?, ended = {ended} WHERE name = ? AND id = ?",
                      record.state, record.step, record.reason, record.error, record.failures, record.was, record.gtrid,
                      record.claim, due_ms, self.name, record.id)
        return record

    def _release(self, tx: Transaction, record: Record, pause: float = 0) -> Record:
        """Writes the row without a claim.  A cancel or the deadline ends the pause of a running saga."""
        due_ms: Optional[int]
        if record.state not in ("running", "undoing"):
            due_ms = None
        elif record.state == "running" and record.reason:
            due_ms = 0
        elif record.state == "running" and record.left_ms is not None:
            due_ms = max(0, min(_milliseconds(pause), record.left_ms))
        else:
            due_ms = _milliseconds(pause)
        return self._write(tx, replace(record, claim=""), due_ms)

    def _change(self, client: Client, claimed: Record, change: Callable[[Record], Record], pause: float = 0) -> None:
        """Changes the row and releases it, if it still has this claim.  The row is read again, because of cancels."""
        def write(tx: Transaction) -> Optional[Record]:
            row = self._select(tx, "id = ? AND claim = ? FOR UPDATE", claimed.id, claimed.claim)
            if row is None:
                return None
            return self._release(tx, _damaged(row) if row.damage else change(row), pause)

        written = run(client, write, isolation="read committed", unguarded=True)  # The claim is its guard.
        if written:
            self._report(written)


# --- transitions, which depend only on the row


def _advanced(record: Record) -> Record:
    """Moves a running or undoing saga to its next step or undo, or to its end."""
    record = replace(record, failures=0, error="", gtrid="")
    pending = [step.name for step in record.steps if step.state == "pending"]
    to_undo = [step.name for step in record.steps if step.state == "done" and step.has_undo]
    if record.state == "running" and not record.reason:
        return replace(record, step=pending[0]) if pending else replace(record, state="done", step="")
    if to_undo:
        return replace(record, state="undoing", step=to_undo[-1])
    return replace(record, state="undone", step="")


def _given_up(record: Record, error: str) -> Record:
    if record.state == "running":
        return _advanced(replace(record, reason=record.reason or error))
    return _stuck(record, error)


def _stuck(record: Record, error: str) -> Record:
    return replace(record, state="stuck", was=record.state, error=error)


def mixed_error(record: Record, gtrid: str) -> Record:
    return _stuck(record, f"{record.step}: {gtrid} may not be committed everywhere: see txctl show")


def _damaged(record: Record) -> Record:
    """A gtrid shows that the step has committed, so it must not run again."""
    return _stuck(record, f"{record.damage}; repair the row, and call resume with done={bool(record.gtrid)}")


def _not_completed(record: Record) -> Record:
    if record.state == "undoing":
        return _with_step(record, state="done")
    return _with_step(record, state="pending", result={}, has_undo=False)


def _with_step(record: Record, **changes: Any) -> Record:
    steps = tuple(replace(step, **changes) if step.name == record.step else step for step in record.steps)
    return replace(record, steps=steps)


def _is_past_deadline(record: Record) -> bool:
    """Undos have no deadline."""
    return record.state == "running" and record.left_ms is not None and record.left_ms <= 0


def _position(record: Record) -> int:
    return [step.name for step in record.steps].index(record.step)


def _action_name(record: Record) -> str:
    return f"{record.state} {record.step}"


# --- values


def _merged(data: dict[str, Any], steps: Sequence[Progress]) -> dict[str, Any]:
    merged = dict(data)
    for step in steps:
        merged.update(step.result)
    return merged


def _encoded(steps: Sequence[Progress]) -> str:
    return json.dumps([vars(step) for step in steps])


def _decoded(row: dict[str, Any]) -> Record:
    input_text, steps_text = row.pop("input"), row.pop("steps")
    column = "input"
    try:
        data = _parsed(input_text, dict)
        column = "steps"
        steps = tuple(_progress(entry) for entry in _parsed(steps_text, list))
        if row["step"] and [step.name for step in steps].count(row["step"]) != 1:
            raise ValueError(f"it must list the step {row['step']!r} once")
    except (ValueError, RecursionError) as error:
        return Record(input={}, steps=(), damage=_storable(f"the column {column} cannot be read: {error}"), **row)
    return Record(input=data, steps=steps, damage="", **row)


def _parsed(text: Optional[str], kind: type) -> Any:
    if text is None:
        raise ValueError("it has more than 4 MiB")
    value = json.loads(text)
    if not isinstance(value, kind):
        raise ValueError(f"it is not a {kind.__name__}")
    return value


def _progress(entry: Any) -> Progress:
    kinds = {"name": str, "state": str, "result": dict, "has_undo": bool}
    if not isinstance(entry, dict) or {key: type(value) for key, value in entry.items()} != kinds:
        raise ValueError("each step must have a name, a state, a result and has_undo")
    if entry["state"] not in ("pending", "done", "undone"):
        raise ValueError(f"a step has the state {entry['state']!r}")
    _checked(entry["name"])
    return Progress(**entry)


def _milliseconds(seconds: float) -> int:
    """A negative duration counts as 0."""
    if not seconds <= _LONGEST_TIME:  # This is also true for NaN.
        raise ValueError(f"{seconds!r} is not a duration of up to 30 years: pass a number of seconds, "
                         "and not a point in time")
    return int(max(seconds, 0) * 1000)


def _storable(text: str) -> str:
    """Databases refuse NUL, and halves of surrogate pairs."""
    return text.replace("\0", "").encode(errors="backslashreplace").decode()[:1000]


def _checked(name: str) -> str:
    """MariaDB would cut a long name, ignore spaces at its end, and find both "17" and "017" for the number 17."""
    if not isinstance(name, str):
        raise TypeError(f"a name or an id must be a str: {name!r}")
    if not 0 < len(name) <= 128 or name.endswith(" ") or _storable(name) != name:
        raise ValueError(f"a name or an id must have 1 to 128 valid characters, and no space at its end: {name!r}")
    return name


def _is_refusal(error: Exception) -> bool:
    """Says whether the step was refused, so that another try is useless.  A service's refusal has no SQLSTATE."""
    if isinstance(error, Error) and error.cause == Code.ERM and not is_retryable(error):
        return not error.sqlstate or error.sqlstate.startswith(_REFUSALS)
    return isinstance(error, Abort)
