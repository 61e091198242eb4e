/* SPDX-License-Identifier: Apache-2.0 */
/*
 * standby.pml - the agent's lock, standby agents, and the failover of a database.
 *
 * There are three databases with the same identity: the primary, its asynchronous replica, and a clone on the
 * primary's server, for example a dump that was loaded under another name.  Two agents can each connect to the primary
 * or to the replica.  The application can connect to all three.  It prepares one branch, and the leader decides.
 * The replica may be promoted.  The old primary then becomes a replica, at once or later.  Until then both accept
 * writes.
 *
 * Properties
 *   - The leader commits only a branch that was prepared in the database of the agent that it has chosen.
 *   - A commit is reported as lost only after a promotion, and only if the promoted replica lacks it.
 *   - The leader records the end of the commit only when the chosen agent's database no longer has it prepared.
 *   - No agent commits in a replica, and no branch is prepared in the clone.
 *   - In the end the chosen agent serves the primary, where no branch is prepared.
 *
 * Each of these macros removes one rule.  The checker must then find an error:
 *
 *   MARK_IGNORES_LOCK   the marker is inserted without testing the agent's lock
 *   SERVER_WIDE_LOCK    the name of the lock does not contain the database, so the clone sees the primary's lock
 *   ANY_VOTE_COUNTS     a vote counts whichever lock it names
 *   ANY_DONE_COUNTS     an acknowledgement counts whichever lock it names
 *   SERVES_REPLICA      an agent takes its lock in a replica
 *   KEEPS_LOCK          an agent keeps its lock when its server has become a replica
 *   NEVER_REPLACED      the leader keeps a chosen agent that has lost its lock
 */
#define PRIMARY 0
#define REPLICA 1
#define CLONE   2
#define LOCKS   3 /* the numbers 1 to LOCKS, drawn in this order */

mtype:branch = { ABSENT, PREPARED, COMMITTED };
mtype:branch branch[3] = ABSENT;
bool begun;

bool promoted, demoted;
#define IS_WRITABLE(d) ((d) == PRIMARY -> !demoted : ((d) == REPLICA -> promoted : true))

byte held[3];          /* the lock that an agent holds in this database; 0: none does */
byte place[LOCKS + 1]; /* the database in which this lock was taken */
byte drawn;            /* the last lock that was drawn */
bool has_lost_lock, has_doubted;

/* The leader. */
mtype:state = { UNDECIDED, COMMIT, ABORT, ENDED };
mtype:state state = UNDECIDED;
byte chosen;            /* the lock of the agent that it has chosen */
bool listed[LOCKS + 1]; /* a directory has had this lock, and its agent may still get orders */

/* Messages, for each lock. */
bool yes[LOCKS + 1], done[LOCKS + 1], missing[LOCKS + 1];

#define IS_HELD(l) ((l) != 0 && held[place[l]] == (l))
#define EACH_LOCK(DO) DO (1) DO (2) DO (3)

/* --- the servers -------------------------------------------------------------------------------------------------- */

proctype servers ()
{
end:
    do
    :: d_step { !promoted && branch[REPLICA] != branch[PRIMARY] -> branch[REPLICA] = branch[PRIMARY] }
    :: d_step { !promoted -> promoted = true }
    :: d_step { promoted && !demoted -> demoted = true }
    od
}

/* --- the agents: at most one of them holds the lock of a database ------------------------------------------------- */

#ifdef SERVES_REPLICA
#define MAY_SERVE(d) ((d) == REPLICA || IS_WRITABLE (d))
#else
#define MAY_SERVE(d) IS_WRITABLE (d)
#endif
#define IS_ORDERED(d) (held[d] != 0 && listed[held[d]])

proctype agent (byte d)
{
end:
    do
    :: d_step { held[d] == 0 && MAY_SERVE (d) ->
        drawn++;
        held[d] = drawn;
        place[drawn] = d
       }
    /* The agent dies, or loses its connection.  The agent itself or its standby takes a new lock. */
    :: d_step { held[d] != 0 && !has_lost_lock -> has_lost_lock = true; held[d] = 0 }
#ifndef KEEPS_LOCK
    :: d_step { held[d] != 0 && !MAY_SERVE (d) -> held[d] = 0 }
#endif

    /* The leader asks for the vote. */
    :: d_step { IS_ORDERED (d) && state == UNDECIDED && branch[d] != ABSENT && !yes[held[d]] -> yes[held[d]] = true }

    /* Phase 2.  A server that is read-only refuses the commit, but a MariaDB replica need not be read-only. */
    :: d_step { IS_ORDERED (d) && (state == COMMIT || state == ENDED) && branch[d] == PREPARED && MAY_SERVE (d) ->
        assert (IS_WRITABLE (d));
        branch[d] = COMMITTED
       }
    :: d_step { IS_ORDERED (d) && state == ABORT && branch[d] == PREPARED && MAY_SERVE (d) -> branch[d] = ABSENT }
    :: d_step { IS_ORDERED (d) && state == COMMIT && branch[d] == COMMITTED && !done[held[d]] -> done[held[d]] = true }
    :: d_step { IS_ORDERED (d) && state == COMMIT && branch[d] == ABSENT && !missing[held[d]] ->
        missing[held[d]] = true
       }
    od
}

/* --- the application ---------------------------------------------------------------------------------------------- */

#if defined (MARK_IGNORES_LOCK)
#define SEES(d, l) true
#elif defined (SERVER_WIDE_LOCK)
#define SEES(d, l) (held[((d) == CLONE -> PRIMARY : (d))] == (l))
#else
#define SEES(d, l) (held[d] == (l))
#endif

/* The library has the lock from a directory, which may be old.  Its vote names this lock. */
#define PREPARES(l) \
    :: d_step { !begun && listed[l] && IS_WRITABLE (d) && SEES (d, l) -> \
        begun = true; \
        branch[d] = PREPARED; \
        yes[l] = true \
       }

proctype application (byte d)
{
end:
    do
    EACH_LOCK (PREPARES)
    od
}

/* --- the leader --------------------------------------------------------------------------------------------------- */

#ifdef NEVER_REPLACED
#define IS_VACANT (chosen == 0)
#else
#define IS_VACANT (!IS_HELD (chosen))
#endif
#ifdef ANY_VOTE_COUNTS
#define VOTE_COUNTS(l) true
#else
#define VOTE_COUNTS(l) (chosen == (l))
#endif
#ifdef ANY_DONE_COUNTS
#define DONE_COUNTS(l) true
#else
#define DONE_COUNTS(l) (chosen == (l))
#endif

inline choose (l)
{
    chosen = l;
    listed[l] = true
}

/* Once, the leader replaces an agent that is only slow, perhaps by one whose lock is gone by now. */
#define CHOOSES(l) \
    :: d_step { IS_VACANT && IS_HELD (l) -> choose (l); skip } \
    :: d_step { !has_doubted && l <= drawn && l != chosen && chosen != 0 && !IS_VACANT -> \
        has_doubted = true; \
        choose (l); \
        skip \
       }

#define COUNTS(l) \
    :: d_step { state == UNDECIDED && yes[l] && VOTE_COUNTS (l) -> \
        assert (branch[place[chosen]] == PREPARED); \
        state = COMMIT \
       } \
    :: d_step { state == COMMIT && done[l] && DONE_COUNTS (l) -> \
        assert (branch[place[chosen]] == COMMITTED); \
        state = ENDED \
       } \
    :: d_step { state == COMMIT && missing[l] && DONE_COUNTS (l) -> \
        assert (promoted && branch[place[chosen]] == ABSENT); \
        state = ENDED \
       }

proctype leader ()
{
end:
    do
    EACH_LOCK (CHOOSES)
    EACH_LOCK (COUNTS)
    :: d_step { begun && state == UNDECIDED -> state = ABORT }
    od
}

/* timeout: no process can do anything any more.  By then the replica is the primary. */
proctype world ()
{
    timeout ->
    d_step {
        assert (IS_HELD (chosen) && place[chosen] == REPLICA);
        assert (branch[REPLICA] != PREPARED && branch[CLONE] == ABSENT)
    }
}

init
{
    atomic {
        run servers ();
        run agent (PRIMARY);
        run agent (REPLICA);
        run application (PRIMARY);
        run application (REPLICA);
        run application (CLONE);
        run leader ();
        run world ()
    }
}
