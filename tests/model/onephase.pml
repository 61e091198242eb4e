/* SPDX-License-Identifier: Apache-2.0 */
/*
 * onephase.pml - a commit in one phase whose answer is lost.
 *
 * The branch commits its marker together with its work.  The commit may still be on its way when the library asks the
 * agent.  The sweep deletes the marker when the session's mark has passed the transaction, or when the session is
 * closed.  So a missing marker proves a rollback only if the leader confirms afterwards that neither has happened.
 * The log may be restored once, from a copy in which the session is open.  Messages can be late, or be repeated.
 *
 * Properties
 *   - The application is never told "rolled back" if the branch commits, before or afterwards.
 *   - In the end the marker of a commit is deleted.
 *
 * Each of these macros removes one rule.  The checker must then find an error:
 *
 *   NO_REFUSAL        the agent answers "never" without writing the marker "refused"
 *   SWEEPS_AT_ONCE    the sweep deletes the marker while the session may still ask for it
 *   NO_PROBE          the library believes "never" without asking the leader
 *   OLD_PROBE         the library believes an answer of the leader that is older than the agent's
 *   MARK_IGNORED      the library tests that the session is open, but not that its mark is below the transaction
 *   ANY_EPOCH         the library believes a leader of another epoch than that of the agent's answer
 *   UNCHECKED_NEVER   the agent answers "never" before its database has accepted the log
 */
mtype:branch = { ON_ITS_WAY, COMMITTED, ROLLED_BACK };
mtype:branch branch = ON_ITS_WAY;

mtype:row = { NO_ROW, ONE_PHASE, REFUSED };
mtype:row row = NO_ROW;

/* The cursor of the database: before or after the record that lets the sweep delete the marker, or in epoch 2. */
mtype:cursor = { BEFORE, AFTER, SECOND };
mtype:cursor cursor = BEFORE;

/* The log.  Epoch 2 leads the restored log. */
byte epoch = 1;
bool closed, passed, loss;

byte accepted = 1; /* the epoch whose log the database has accepted, as far as the agent knows */

/* Messages, for each epoch. */
bool missing[3]; /* the agent has answered "never" */
bool alive[3];   /* the leader has confirmed the session, in an answer that the library would use */

byte heard; /* the epoch of the "never" that the library is checking; 0: there is none */
bool told_rolled_back;

inline check ()
{
    assert (!(told_rolled_back && branch == COMMITTED))
}

#ifdef SWEEPS_AT_ONCE
#define IS_DUE true
#else
#define IS_DUE (closed || passed)
#endif
#define CURSOR_IS_GOOD (epoch == 1 || cursor != AFTER || loss)

#ifdef NO_REFUSAL
#define IS_NEVER (row == NO_ROW)
#else
#define IS_NEVER (row == REFUSED)
#endif
#ifdef UNCHECKED_NEVER
#define AGENTS_EPOCH epoch
#else
#define AGENTS_EPOCH accepted
#endif

proctype database ()
{
end:
    do
    :: d_step { branch == ON_ITS_WAY && row == NO_ROW -> branch = COMMITTED; row = ONE_PHASE; check (); skip }
    :: d_step { branch == ON_ITS_WAY -> branch = ROLLED_BACK }

    /* The agent settles the branch. */
#ifndef NO_REFUSAL
    :: d_step { row == NO_ROW -> row = REFUSED }
#endif
    :: d_step { IS_NEVER && !missing[AGENTS_EPOCH] -> missing[AGENTS_EPOCH] = true }

    /* The sweep moves the cursor in the transaction that deletes the marker. */
    :: d_step { row == ONE_PHASE && IS_DUE && CURSOR_IS_GOOD ->
        row = NO_ROW;
        cursor = (epoch == 1 -> AFTER : SECOND)
       }
    :: d_step { epoch == 2 && accepted == 1 && CURSOR_IS_GOOD -> cursor = SECOND; accepted = 2 }
    od
}

#ifdef MARK_IGNORED
#define CONFIRMS (!closed)
#else
#define CONFIRMS (!closed && !passed)
#endif
#ifdef OLD_PROBE
#define IS_PROBED true
#else
#define IS_PROBED (heard != 0)
#endif

proctype leader ()
{
end:
    do
    :: d_step { !closed -> closed = true }
    /* The application was told "unknown", so the mark passes the transaction.  The application may still ask again. */
    :: d_step { !passed -> passed = true }
    :: d_step { IS_PROBED && CONFIRMS && !alive[epoch] -> alive[epoch] = true }

    :: d_step { epoch == 1 -> epoch = 2; closed = false; passed = false }
    /* An operator accepts the rejected log.  The Loss record closes the session. */
    :: d_step { !CURSOR_IS_GOOD -> loss = true; closed = true }
    od
}

#if defined (NO_PROBE)
#define IS_CONFIRMED true
#elif defined (ANY_EPOCH)
#define IS_CONFIRMED (alive[1] || alive[2])
#else
#define IS_CONFIRMED alive[heard]
#endif

/* The library sends a new probe, so earlier answers of the leader no longer count. */
inline hear (number)
{
    heard = number;
#ifndef OLD_PROBE
    alive[1] = false;
    alive[2] = false
#endif
}

proctype library ()
{
end:
    do
    :: d_step { heard == 0 && missing[1] -> hear (1); skip }
    :: d_step { heard != 2 && missing[2] -> hear (2); skip }
    :: d_step { heard != 0 && IS_CONFIRMED && !told_rolled_back -> told_rolled_back = true; check (); skip }
    od
}

/* timeout: no process can do anything any more. */
proctype world ()
{
    timeout -> assert (row != ONE_PHASE)
}

init
{
    atomic {
        run database ();
        run leader ();
        run library ();
        run world ()
    }
}
