# SPDX-License-Identifier: Apache-2.0
"""The table of cases that each language runs.  contract.py explains the steps.

A healthy case must end as on the plain pool.  A risky one may also be refused.

All handles of a transaction share one connection, so these differences from a plain pool remain, and no program here
depends on them:

- A handle sees the uncommitted rows of the others, and does not wait for the locks of their writes.
- A local transaction shares the branch's snapshot, unless it asks for READ COMMITTED.
- Locks, deferred constraints, tables with ON COMMIT and now() last until the end of the global transaction.
- A rollback to a savepoint that was set on the pool itself undoes the work of all handles.
- A setting that a stored routine changes is changed for all handles.
"""
from contract import Program


def healthy(text, dbs="pg my", **more):
    return [Program(db, " ".join(text.split()), is_healthy=True, **more) for db in dbs.split()]


def risky(text, dbs="pg my", **more):
    return [Program(db, " ".join(text.split()), **more) for db in dbs.split()]


CASES = {
    # --- one local transaction around everything
    "statements commit": healthy("pool write 1; pool read 1; pool call 2", is_flat=True),
    "a failure rolls back": healthy("pool write 1; pool call 2", is_flat=True, throws=True),
    "a savepoint undoes only later work": healthy(
        "pool write 1; pool savepoint s; pool write 2; pool rollback_to s; pool write 3; pool read 1 2", is_flat=True),
    "a savepoint survives an error": healthy(
        "pool savepoint s; pool write 1; pool fail; pool rollback_to s; pool write 2", is_flat=True),
    "a name is used twice": healthy(
        """pool savepoint s; pool write 1; pool savepoint s; pool write 2; pool rollback_to s; pool release_savepoint s;
           pool read 1 2""", is_flat=True),
    "a rollback to a savepoint fails": risky(
        "pool savepoint s; pool write 1; pool release_savepoint s; pool rollback_to s; pool write 2", is_flat=True),
    "an error is swallowed": healthy("pool write 1; pool fail; pool write 2", "my", is_flat=True)
    + risky("pool write 1; pool fail; pool write 2", "pg"),
    "a setting stays": healthy("pool set 1; pool write 1", is_flat=True),
    "a level gives fresh rows": healthy("pool read 1; outside write 1; pool read 1", is_flat=True,
                                        isolation="read committed"),

    # --- the program's own transactions
    "a local commit is not final": healthy("a take; a begin; a write 1; a commit; a release", throws=True),
    "a local rollback undoes only its own work": healthy(
        "pool write 1; a take; a begin; a write 2; a rollback; a release; pool write 3"),
    "a local transaction survives an error": healthy(
        "a take; a begin; a write 1; a fail; a rollback; a write 2; a release"),
    "a failed local transaction is committed": healthy(
        "a take; a begin; a write 1; a fail; a commit; a release; pool write 2"),
    "helpers take turns": healthy(
        """together a take, a begin, a write 1, a rollback, a release | pool write 2
           | b take, b begin, b write 3, b savepoint s, b write 4, b rollback_to s, b commit, b release"""),
    "a helper writes in a transaction that commits": healthy(
        "a take; a begin; a write 1; pool write 2; a commit; a release"),
    "a helper reads in a transaction that rolls back": healthy(
        "a take; a begin; a write 1; pool read 2; pool count 2 3; a rollback; a release"),
    "a helper writes before the savepoint": healthy(
        "a take; a begin; pool write 1; a savepoint s; a write 2; a rollback_to s; a commit; a release"),
    "a helper has undone its write": healthy(
        "a take; a begin; a write 1; b take; b begin; b write 2; b rollback; b release; a rollback; a release"),
    "a helper writes in a transaction that only reads": healthy(
        "a take; a begin; a count 1; pool write 2; a rollback; a release"),
    "a rollback would undo a helper's write": risky("a take; a begin; a write 1; pool write 2; a rollback; a release"),
    "a nested rollback would undo a helper's write": risky(
        "a take; a begin; a write 1; a savepoint s; a write 2; pool write 3; a rollback_to s; a commit; a release"),
    "a nested rollback would undo a function's write": risky(
        "a take; a begin; a savepoint s; pool call 1; a rollback_to s; a commit; a release"),
    "two handles use one name": healthy(
        """a take; a begin; a write 1; a savepoint s; a write 2; b take; b begin; b savepoint s; b release_savepoint s;
           b commit; b release; a rollback_to s; a commit; a release"""),
    "a release spares the savepoint of a helper": healthy(
        """a take; a begin; a savepoint s; a write 1; b take; b begin; b write 2; a release_savepoint s; a commit;
           b rollback; a release; b release"""),
    "a rollback spares the savepoint of a helper": healthy(
        "a take; a begin; a write 1; b take; b begin; a rollback; b write 2; b rollback; a release; b release"),
    "a helper's statement fails": risky(
        "a take; a begin; a write 1; pool fail; a write 2; a commit; a release"),
    "a helper meets a failed transaction": risky(
        "a take; a begin; a fail; pool write 1; a rollback; a release"),
    "a local transaction asks for fresh rows": risky(
        "pool read 1; a take; a begin read committed; a read 1; outside write 1; a read 1; a commit; a release"),
    "it asks for fresh rows above that level": risky(
        "pool read 1; outside write 1; a take; a begin read committed; a read 1; a commit; a release",
        isolation="repeatable read"),
    "it asks for stable rows": risky(
        "a take; a begin repeatable read; a read 1; outside write 1; a read 1; a commit; a release"),
    "it asks for the level of the global transaction": healthy(
        "a take; a begin read committed; a read 1; outside write 1; a read 1; a commit; a release",
        isolation="read committed"),
    "a read-only transaction reads": healthy(
        "a take; a begin read only; a count 1 2; a commit; a write 1; a release"),
    "a read-only transaction writes": risky("a take; a begin read only; a write 1; a commit; a release"),
    "a read-only transaction calls a function": risky("a take; a begin read only; a call 1; a commit; a release"),
    "a helper writes beside a read-only transaction": risky(
        "a take; a begin read only; a read 1; pool write 2; a commit; a release"),
    "autocommit is turned off": risky(
        """a take; a begin; a commit; a sql SET autocommit = 0; a write 1; a sql ROLLBACK; a sql SET autocommit = 1;
           a release""", "my"),

    # --- streams
    "a helper runs beside a stream": healthy("a take; a stream 1 2 3; pool write 4; a drain; a release"),
    "two streams are open": healthy(
        "a take; b take; a stream 1 2; b stream 3 4; a drain; b drain; a release; b release"),

    # --- the state of the session
    "a connection is discarded": healthy("a take; a write 1; a tenant; a discard"),
    "work follows a discarded connection": healthy("a take; a write 1; a discard; pool write 2"),
    "work follows its setting": healthy("a take; a tenant; a discard; pool write 1"),
    "a transaction is discarded": healthy("a take; a begin; a write 1; a discard; pool write 2"),
    "a setting is taken back": healthy("a take; a set 1; a write 1; a reset; a release; pool write 2"),
    "a failure keeps a setting from its reset": healthy("a take; a set 1; a write 1; a reset; a release", throws=True)
    + risky("a take; a set 1; a sql COMMIT; a reset; a release"),
    "helpers have their own settings": healthy(
        "together a take, a set 1, a write 1, a reset, a release | b take, b set 2, b write 2, b reset, b release"),
    "a helper runs during a setting": healthy("a take; a set 1; pool write 1; a write 2; a reset; a release"),
    "handles alternate between tenants": healthy(
        "a take; b take; a tenant; b write 1; a write 2; b write 3; a discard; b release"),
    "a setting is left beside an older handle": healthy(
        "a take; b take; a set 1; a release; b write 1; b release", "pg"),
    "a local setting ends with its transaction": healthy(
        "a take; a begin; a set_local 1; a write 1; a commit; a write 2; a release; pool write 3", "pg")
    + healthy("a take; a begin; a set_config 1; a write 1; a commit; a write 2; a release", "pg")
    + healthy("a take; a begin; a sql SET LOCAL ROLE tenant; a commit; a write 1; a release", "pg"),
    "the session gets a level": risky(
        "a take; a sql SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL READ UNCOMMITTED; a release", "pg")
    + risky("a take; a sql SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED; a release", "my",
            isolation="read committed"),
    "the session becomes read-only": risky(
        "a take; a sql SET default_transaction_read_only = on; a write 1; a discard", "pg")
    + risky("a take; a sql SET SESSION TRANSACTION READ ONLY; a write 1; a discard", "my"),
    "a handle asks for its last id": healthy(
        "a take; a sql SELECT LAST_INSERT_ID(1); a sql SELECT LAST_INSERT_ID(); a release", "my")
    + risky("""a take; b take; a sql SELECT LAST_INSERT_ID(1); b sql SELECT LAST_INSERT_ID(2);
               a sql SELECT LAST_INSERT_ID(); a release; b release""", "my"),
}
