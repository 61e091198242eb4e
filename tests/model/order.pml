/* SPDX-License-Identifier: Apache-2.0 */
/*
 * order.pml - why serializable transactions commit in the order of their conflicts.
 *
 * There is one database, because the order in each database is all that the proof needs (Raz, 1992).  A reader has read
 * a row, and a writer changes that row.  Each of them works, is prepared, votes, and is then decided at any later time.
 * The database can restart, and the process that has prepared a branch can die before the vote.
 *
 * Property: if both transactions commit, the reader was decided first.  With LOCKING, the database is MariaDB or MySQL.
 * Otherwise it is PostgreSQL, which can only tell that a prepared branch has been overtaken by a prepared or committed
 * one.  After a restart, it assumes this of each prepared branch.
 *
 * Each of these macros removes one rule:
 *
 *   READER_NOT_PREPARED   a branch that has only read votes without a prepare
 *   NO_OWN_CHECK          a branch does not ask whether it has been overtaken
 *   NO_CHECK_OF_OTHERS    a writer does not ask whether another branch has been overtaken
 *   CHECK_BEFORE_PREPARE  a branch is validated before its prepare
 *   RECOVERY_TRUSTS       a new agent votes for a prepared branch without a validation
 *   NO_ADMISSION          after a restart, MariaDB takes writers while an older branch is prepared
 */
#define READER 0
#define WRITER 1

mtype = { working, prepared, voted, committed, aborted };
mtype state[2] = working;
bool is_in_database[2]; /* the branch is prepared there, and so survives a restart */
bool has_written;
bool has_read_lock = true;
bool was_recovered[2];  /* the database has restarted while the branch was prepared */

#define IS_DURABLE(t)   (is_in_database[t] || state[t] == committed)
#define IS_OVERTAKEN(t) (is_in_database[t] && (was_recovered[t] || (t == READER && IS_DURABLE(WRITER))))

#ifdef NO_OWN_CHECK
#define FAILS_OWN(t) false
#elif defined(CHECK_BEFORE_PREPARE)
#define FAILS_OWN(t) (t == READER && IS_DURABLE(WRITER))
#else
#define FAILS_OWN(t) IS_OVERTAKEN(t)
#endif
#ifdef NO_CHECK_OF_OTHERS
#define FAILS_OTHERS(t) false
#elif defined(CHECK_BEFORE_PREPARE)
#define FAILS_OTHERS(t) (t == WRITER && is_in_database[READER])
#else
#define FAILS_OTHERS(t) (t == WRITER && IS_OVERTAKEN(READER))
#endif

#if defined(LOCKING) && !defined(NO_ADMISSION)
#define IS_ADMITTED (!(was_recovered[READER] && is_in_database[READER]))
#else
#define IS_ADMITTED true
#endif
#ifdef LOCKING
#define MAY_WRITE (!has_read_lock)
#else
#define MAY_WRITE true
#endif

inline finish(t, outcome)
{
    state[t] = outcome;
    is_in_database[t] = false;
    has_read_lock = has_read_lock && t != READER;
    assert(!(t == READER && outcome == committed && state[WRITER] == committed))
}

/* The two questions are separate queries.  A writer that waits for a better answer only asks later. */
inline validate(t)
{
#ifndef LOCKING
    atomic { if :: FAILS_OWN(t) -> finish(t, aborted) :: else fi };
    atomic { if :: FAILS_OTHERS(t) -> finish(t, aborted) :: else fi }
#else
    skip
#endif
}

inline prepare(t)
{
    atomic {
        if
        :: state[t] == working && IS_ADMITTED ->
            state[t] = prepared;
#ifdef READER_NOT_PREPARED
            is_in_database[t] = t != READER
#else
            is_in_database[t] = true
#endif
        :: else -> finish(t, aborted)
        fi
    }
}

active [2] proctype transaction()
{
    byte t = _pid;
    if
    :: atomic { t == WRITER && MAY_WRITE -> has_written = true }
    :: t == READER
    fi;

#ifdef CHECK_BEFORE_PREPARE
    validate(t);
    prepare(t);
#else
    prepare(t);
    if
    :: validate(t)
#ifdef RECOVERY_TRUSTS
    :: skip
#endif
    fi;
#endif

    atomic { state[t] = (state[t] == prepared -> voted : state[t]) };
    atomic {
        if
        :: state[t] == voted -> finish(t, committed)
        :: finish(t, aborted)
        fi
    }
}

/* A restart ends each branch that is not prepared, but its vote may already be on the way. */
active proctype database()
{
    if
    :: atomic {
        has_read_lock = false;
        was_recovered[READER] = is_in_database[READER];
        was_recovered[WRITER] = is_in_database[WRITER];
        state[READER] = (state[READER] == working -> aborted : state[READER]);
        state[WRITER] = (state[WRITER] == working && has_written -> aborted : state[WRITER])
    }
    :: skip
    fi
}
