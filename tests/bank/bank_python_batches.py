# SPDX-License-Identifier: Apache-2.0
"""A bank whose callers share batches, until SIGTERM.

usage: bank_python_batches.py WAY ENDPOINTS POSTGRESQL_DIRECTORY MARIADB_SOCKET JOURNAL RUN [FAULT]

Each call moves 1 between two accounts, and notes its name in the table `applied` of both databases.  That table has no
key, so that a second run would show.  The journal gets a line for each answer: the call's name, and committed,
rejected, failed or unknown.  JOURNAL.hooks gets one for each hook that runs.  Some tries end with a deadlock.  A FAULT
is for the controls of the checker.
"""
import functools
import itertools
import os
import random
import signal
import sys

import txcoord
from python_callers import in_way
from txcoord.batcher import Event
from txcoord.client import Retries
from txcoord.turn import Turn

CALLERS, ACCOUNTS = 12, 20
REJECTED, DEADLOCKED = 0.1, 0.01
DEADLOCK = "DO $$BEGIN RAISE SQLSTATE '40P01'; END$$"


class Rejected(Exception):
    pass


def note(file, name, word):
    os.write(file, f"{name} {word}\n".encode())


def transfer(hooks, name, account, is_rejected, call):
    txcoord.after_commit(functools.partial(note, hooks, name, "commit"))
    txcoord.after_rollback(functools.partial(note, hooks, name, "rollback"))
    call.pg.execute(f"UPDATE acct SET bal = bal - 1 WHERE id = {account}")
    call.pg.execute(f"INSERT INTO applied VALUES ('{name}')")
    call.my.execute(f"INSERT INTO applied VALUES ('{name}')")
    if random.random() < DEADLOCKED:
        call.pg.execute(DEADLOCK)
    if is_rejected:
        raise Rejected
    call.my.execute(f"UPDATE acct SET bal = bal + 1 WHERE id = {account}")


def answer_of(way, hooks, name):
    work = functools.partial(transfer, hooks, name, random.randrange(ACCOUNTS), random.random() < REJECTED)
    try:
        way.run(work, batch=True, timeout=10)
    except Rejected:
        return "rejected"
    except txcoord.OutcomeUnknown:
        return "unknown"
    except (txcoord.Mixed, txcoord.Hazard):
        return "torn"
    except Exception as error:  # of txcoord, a driver or a pool
        print(name, repr(error), file=sys.stderr)
        way.sleep(0.1)
        return "failed"
    return "committed"


def plant(fault):
    async def keeps_the_work(turn, rm, sql):
        return await run(turn, rm, "SELECT 1" if sql.startswith("ROLLBACK") else sql)

    def denies_the_commit(batch):
        event = commit(batch)
        return Event.ROLLED_BACK if event is Event.COMMITTED and random.random() < 0.2 else event

    def runs_hooks_of_each_try(retries, transaction):
        retries.__exit__()
        return count(retries, transaction)

    count = Retries._count
    run, commit = Turn._run, txcoord.batch.Batch._try_commit
    if fault == "no_undo":
        Turn._run = keeps_the_work
    elif fault == "early_hooks":
        Retries._count = runs_hooks_of_each_try
    elif fault == "repeats":
        txcoord.batch.Batch._try_commit = denies_the_commit


def main(way_name, endpoints, pg, my, journal, run, fault=None):
    def call(way):
        while not stops:
            name = f"{run}.{next(numbers)}"
            note(answers, name, answer_of(way, hooks, name))

    def work(way):
        callers = [way.start(functools.partial(call, way)) for _ in range(CALLERS)]
        while not all(caller.is_done for caller in callers):
            way.sleep(0.05)
        assert [caller.answer() for caller in callers] == [None] * CALLERS
        print("largest", way.client.batch_counts().largest, file=sys.stderr)

    stops, numbers = [], itertools.count()
    answers, hooks = (os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT) for path in (journal, f"{journal}.hooks"))
    signal.signal(signal.SIGTERM, lambda *_: stops.append(True))
    plant(fault)
    in_way(way_name, endpoints, pg, my, work)


if __name__ == "__main__":
    main(*sys.argv[1:])
