/* SPDX-License-Identifier: Apache-2.0 */
/*
 * twopc.pml - two-phase commit with presumed abort over an agreed log, through a change of leader.
 *
 * One transaction has two branches, each with an agent.  There are two leaders, of the epochs 1 and 2.  The first one
 * may die, or continue without knowing that it was replaced.  doc/internals/testing.md says what is left out.
 *
 * The log is atomic here, which log.pml justifies.  The records that a leader has proposed are chosen in any order and
 * at any time, also when the leader is dead or replaced.  Messages are sets that only grow: a message may arrive at any
 * time, never, or again.  So each message is sent as soon as it is allowed.  Each option of a process is one atomic
 * step.  Timers, questions and failures can happen at any time.
 *
 * Properties
 *   - The branches never end differently.
 *   - Nobody is told "commit" if anybody is told "rolled back", before or afterwards.
 *   - Only a prepared branch is asked to commit.
 *   - A leader that waits for a committed branch never hears that its marker is missing.
 *   - In the end no branch is in doubt, a commit is done in both branches, and its markers are deleted.
 *
 * Each of these macros removes one rule.  The checker must then find an error:
 *
 *   PRESUMES               a leader that has no record says "rolled back" without an Abort record
 *   STALE_PRESUMES         a leader that was replaced, and has not noticed it, does the same
 *   TIMEOUT_NOT_LOGGED     a time-out rolls back without an Abort record
 *   COMMIT_BEFORE_APPLIED  the leader says "commit" when it proposes the record
 *   CLOSED_BEFORE_APPLIED  the leader says "rolled back" when it proposes SessionClose
 *   SWEPT_BEFORE_APPLIED   the leader orders the sweep when it proposes End
 *   END_BEFORE_ACKS        End is proposed when one branch has acknowledged the commit
 *   SERVES_BEFORE_BARRIER  a new leader serves before its barrier is applied (with SMALL, or the search is long)
 *   COMMIT_AFTER_CLOSE     a Commit is valid after its SessionClose
 *   MARK_PASSES_COMMITTED  a mark removes a commit that has not ended
 *   STALE_COUNTS           a value counts although its epoch is below that of an earlier barrier
 *   VOID_IS_ROLLED_BACK    a record that is void because of its epoch is taken as a rollback
 *   DEPOSED_GOES_ON        a leader that has applied a higher barrier continues, and does the same
 *   ONE_YES                one yes is enough
 *   ABSENT_IS_FINAL_NO     an agent that does not know a branch gives a final no
 *   LOST_IS_FINAL_NO       an agent that has lost its connection during PREPARE, and finds nothing, gives a final no
 *   PREPARED_IS_FINAL_NO   an agent whose branch is prepared gives a final no
 *   TIMER_ENDS_PREPARED    an agent rolls a branch back on a timer after it has voted yes
 *   UNFENCED               the first leader counts the answers of a database whose cursor has the second epoch
 *   NEVER_ASKS             agents do not ask about branches in doubt
 *   CLIENT_GIVES_UP        a client that has waited too long for its commit says "rolled back"
 *
 * Each of these macros removes a rule that other rules replace.  The checker must find no error:
 *
 *   OLD_VOTES              votes of an earlier epoch count
 *   COMMIT_BELOW_MARK      a Commit below its session's low-water mark is valid
 *   LAST_OUTCOME_WINS      the last of several outcome records counts
 *
 * SMALL leaves out the last-statement hint, the close of the session, and its mark.
 *
 * With ENLISTED, the second branch is on a connection of the application, and its agent knows nothing about it.  The
 * library prepares the branch, votes, and obeys the outcome from any leader.  These macros must cause an error there:
 *
 *   ABSENT_IS_FINAL_NO     as above
 *   OWNER_COMMITS_EARLY    the library commits its prepared branch as soon as it has requested the commit
 *   OWNER_GIVES_UP         the library rolls its prepared branch back when no answer comes
 */
#define AGENTS  2
#define LEADERS 2
#define FROM(l, i) ((l) * AGENTS + (i))
#ifdef ENLISTED
#define IS_OWNED(i) ((i) == 1)
#else
#define IS_OWNED(i) false
#endif

/* The client, as far as others can tell. */
mtype:client = { WORKING, HINTED, ASKED, GONE_BACK };
mtype:client client = WORKING;

/* The state of a branch in its resource manager.  ROLLED: the branch was rolled back. */
mtype:rm = { ACTIVE, PREPARED, COMMITTED, ROLLED };
mtype:rm rm[AGENTS] = ACTIVE;
bool preparing[AGENTS]; /* PREPARE is on its way or running, and cannot be cancelled */

/* The state of the branch in its agent's memory. */
mtype:known = { OWN, PREPARE_SENT, YES, FINAL_NO, NOTHING };
mtype:known known[AGENTS] = OWN;

/* The database.  A committed branch has a marker until it is swept. */
bool swept[AGENTS];
bool fenced[AGENTS]; /* the cursor has epoch 2, so the database has accepted the second leader */

/* The kinds of records, and the applied state of a log. */
#define NONE    0
#define BARRIER 1
#define COMMIT  2
#define ABORT   3
#define CLOSE   4
#define END     5
#define MARK    6
#define VOID    7
#define RECORDS 8
typedef state_t {
    byte outcome; /* NONE, COMMIT, ABORT */
    bool ended, closed, marked
};
state_t agreed; /* all that was chosen */
bool barrier;      /* that of epoch 2 was chosen */
bool decided;      /* a Commit was chosen and valid */

/* A leader. */
mtype:gtx = { ABSENT, VOTING, LOGGING, COMMITTING, ENDING, ABORTED };
bool elected;              /* the second one; the first is from the start */
bool serving[LEADERS];
state_t registry[LEADERS];
mtype:gtx gtx[LEADERS] = ABSENT;
bool closing[LEADERS], marking[LEADERS]; /* the leader has proposed this record */
bool proposed[LEADERS * RECORDS];        /* and not chosen */
chan unapplied[LEADERS] = [8] of { byte }; /* chosen, and not applied yet */

/* Messages: from leaders to both agents, and from agents to leaders. */
bool commit[LEADERS], rollback[LEADERS];
bool yes[LEADERS * AGENTS], no[LEADERS * AGENTS], done[LEADERS * AGENTS];

bool said_rolled_back; /* to anyone */

/* --- what must stay true ------------------------------------------------------------------------------------------ */

inline check ()
{
    assert (!said_rolled_back || !(decided || commit[0] || commit[1]));
    assert (!(rm[0] == COMMITTED && rm[1] == ROLLED) && !(rm[0] == ROLLED && rm[1] == COMMITTED))
}

/* --- applied state ------------------------------------------------------------------------------------------------ */

#ifdef COMMIT_AFTER_CLOSE
#define IS_CLOSED(r) false
#else
#define IS_CLOSED(r) r.closed
#endif
#ifdef COMMIT_BELOW_MARK
#define IS_MARKED(r) false
#else
#define IS_MARKED(r) r.marked
#endif
#ifdef LAST_OUTCOME_WINS
#define HAS_OUTCOME(r) false
#else
#define HAS_OUTCOME(r) (r.outcome != NONE)
#endif
#define IS_OWED(r) (r.outcome == COMMIT && !r.ended)
#ifdef MARK_PASSES_COMMITTED
#define HOLDS_MARK(r) false
#else
#define HOLDS_MARK(r) IS_OWED (r)
#endif
#define NOTHING_ON(r) (r.outcome == NONE && !r.closed && !r.marked)

inline apply (r, what)
{
    if
    :: (what == COMMIT || what == ABORT) && !HAS_OUTCOME (r) && !IS_CLOSED (r) && !IS_MARKED (r) ->
        r.outcome = what
    :: what == CLOSE -> r.closed = true
    :: what == END && r.outcome == COMMIT -> r.ended = true
    :: what == MARK && !HOLDS_MARK (r) ->
        r.marked = true;
        r.outcome = NONE /* only the history still has the branches of an ended commit */
    :: else
    fi
}

inline copy_registry (to, from)
{
    to.outcome = from.outcome;
    to.ended = from.ended;
    to.closed = from.closed;
    to.marked = from.marked
}

inline clear_registry (r)
{
    r.outcome = NONE;
    r.ended = false;
    r.closed = false;
    r.marked = false
}

/* --- what a leader does ------------------------------------------------------------------------------------------- */

#define PROPOSED(l, what) proposed[(l) * RECORDS + what]

inline propose_outcome (l, what)
{
    PROPOSED (l, what) = true;
    gtx[l] = LOGGING
}

inline go_on_with_commit (l)
{
    gtx[l] = COMMITTING;
    commit[l] = true
}

inline say_rolled_back (l)
{
    rollback[l] = true;
    said_rolled_back = true
}

inline abort_now (l)
{
    gtx[l] = ABORTED;
    say_rolled_back (l)
}

/* The leader answers questions from its records.  Below the mark, a branch that is still prepared is rolled back,
 * because the branches of a commit have all ended by then. */
inline answer (l)
{
    if
    :: gtx[l] == ABSENT && IS_OWED (registry[l]) -> go_on_with_commit (l)
#ifndef NEVER_ASKS
    :: gtx[l] == ABSENT && registry[l].marked -> rollback[l] = true
    :: gtx[l] == ABSENT && !registry[l].marked &&
       (registry[l].outcome == ABORT || (registry[l].outcome == NONE && registry[l].closed)) ->
        say_rolled_back (l)
#endif
    :: else
    fi
}

/* All that rests on a record happens here. */
inline applied (l, what)
{
    if
    :: (what == COMMIT || what == ABORT) && gtx[l] == LOGGING && registry[l].outcome == COMMIT -> go_on_with_commit (l)
    :: (what == COMMIT || what == ABORT) && gtx[l] == LOGGING && registry[l].outcome != COMMIT -> abort_now (l)
    :: what == VOID && gtx[l] == LOGGING -> abort_now (l)
    :: what == CLOSE && gtx[l] == VOTING -> abort_now (l)
    /* The client is told that its session is closed, so its undecided transactions are rolled back. */
    :: what == CLOSE && gtx[l] != VOTING && registry[l].outcome == NONE && !registry[l].marked -> said_rolled_back = true
    :: what == END && gtx[l] == ENDING -> gtx[l] = ABSENT
    :: else
    fi;
    answer (l)
}

/* The leader has died, or has learned that it was replaced.  It sends nothing from now on. */
inline stop_leading (l)
{
    serving[l] = false;
    gtx[l] = ABSENT;
    closing[l] = false;
    marking[l] = false;
    clear_registry (registry[l]);
    do
    :: nempty (unapplied[l]) -> unapplied[l] ? record
    :: empty (unapplied[l]) -> break
    od;
    record = NONE
}

inline take_applied (l)
{
    unapplied[l] ? record;
    if
#ifndef DEPOSED_GOES_ON
    :: record == BARRIER && l == 0 -> stop_leading (0)
#endif
    :: else ->
        apply (registry[l], record);
        applied (l, record)
    fi;
    record = NONE;
    check ()
}

/* --- the log ------------------------------------------------------------------------------------------------------ */

/* The barrier of the second leader deposes the first one, which ignores all later records.  The second leader has
 * applied all records before its barrier when it begins to serve. */
#ifdef DEPOSED_GOES_ON
#define HEARS(l, what) serving[l]
#elif defined (SERVES_BEFORE_BARRIER)
#define HEARS(l, what) (l == 1 || (serving[0] && !barrier))
#else
#define HEARS(l, what) (serving[l] && (l == 1 || !barrier))
#endif

inline tell_leader (l, what)
{
    if
    :: HEARS (l, what) -> unapplied[l] ! what
    :: else
    fi
}

inline choose_barrier ()
{
    PROPOSED (1, BARRIER) = false;
    tell_leader (0, BARRIER);
    barrier = true;
#ifndef SERVES_BEFORE_BARRIER
    serving[1] = true;
    copy_registry (registry[1], agreed);
    answer (1);
#endif
    check ()
}

/* A value of an epoch below that of a barrier before it is void. */
#ifdef STALE_COUNTS
#define IS_VOID(l) false
#else
#define IS_VOID(l) (l == 0 && barrier)
#endif

inline choose (l, what)
{
    PROPOSED (l, what) = false;
    if
    :: IS_VOID (l) ->
#ifdef VOID_IS_ROLLED_BACK
        tell_leader (1, VOID);
#endif
#ifdef DEPOSED_GOES_ON
        tell_leader (0, VOID);
#endif
        skip
    :: else ->
        apply (agreed, what);
        decided = decided || agreed.outcome == COMMIT;
        tell_leader (0, what);
        tell_leader (1, what)
    fi;
    check ()
}

#define CHOOSES(l, what) :: d_step { PROPOSED (l, what) -> choose (l, what); skip }

proctype log ()
{
end:
    do
    :: d_step { PROPOSED (1, BARRIER) -> choose_barrier (); skip }
    CHOOSES (0, COMMIT)
    CHOOSES (0, ABORT)
    CHOOSES (0, CLOSE)
    CHOOSES (0, END)
    CHOOSES (0, MARK)
    CHOOSES (1, COMMIT)
    CHOOSES (1, ABORT)
    CHOOSES (1, CLOSE)
    CHOOSES (1, END)
    CHOOSES (1, MARK)
    od
}

/* --- a leader ----------------------------------------------------------------------------------------------------- */

#ifdef OLD_VOTES
#define SAYS_YES(l, i) (yes[FROM (l, i)] || yes[FROM (0, i)])
#else
#define SAYS_YES(l, i) yes[FROM (l, i)]
#endif
#ifdef ONE_YES
#define IS_AGREED(l) (SAYS_YES (l, 0) || SAYS_YES (l, 1))
#else
#define IS_AGREED(l) (SAYS_YES (l, 0) && SAYS_YES (l, 1))
#endif
#ifdef END_BEFORE_ACKS
#define IS_DONE(l) (done[FROM (l, 0)] || done[FROM (l, 1)])
#else
#define IS_DONE(l) (done[FROM (l, 0)] && done[FROM (l, 1)])
#endif

proctype leader (byte l)
{
    byte record;

end:
    do
    /* A new leader takes over.  It serves nobody before its barrier is applied. */
    :: d_step { l == 1 && !elected ->
        elected = true;
        PROPOSED (1, BARRIER) = true;
#ifdef SERVES_BEFORE_BARRIER
        serving[1] = true
#endif
       }
    :: d_step { l == 0 && serving[0] -> stop_leading (0); skip }
    :: d_step { serving[l] && nempty (unapplied[l]) -> take_applied (l); skip }

    /* The client asks for a commit, or asks again. */
    :: d_step { serving[l] && client == ASKED && gtx[l] == ABSENT && NOTHING_ON (registry[l]) -> gtx[l] = VOTING }

    :: d_step { gtx[l] == VOTING && IS_AGREED (l) ->
        propose_outcome (l, COMMIT);
#ifdef COMMIT_BEFORE_APPLIED
        go_on_with_commit (l);
#endif
        check ();
        skip
       }
    :: d_step { gtx[l] == VOTING && (no[FROM (l, 0)] || no[FROM (l, 1)]) -> abort_now (l); check (); skip }

    /* A time-out, or a no that is not final. */
    :: d_step { gtx[l] == VOTING ->
#ifdef TIMEOUT_NOT_LOGGED
        abort_now (l);
#else
        propose_outcome (l, ABORT);
#endif
        check ();
        skip
       }

#ifndef NEVER_ASKS
    /* Somebody asks about a transaction of which nothing is on record, and which is older than its time-out. */
    :: d_step { serving[l] && gtx[l] == ABSENT && NOTHING_ON (registry[l]) ->
#ifdef PRESUMES
        say_rolled_back (l);
#endif
        propose_outcome (l, ABORT);
        check ();
        skip
       }
#endif
#ifdef STALE_PRESUMES
    :: d_step { l == 0 && barrier && serving[l] && gtx[l] == ABSENT && NOTHING_ON (registry[l]) && !rollback[l] ->
        say_rolled_back (l);
        check ();
        skip
       }
#endif

    :: d_step { gtx[l] == COMMITTING && IS_DONE (l) ->
        gtx[l] = ENDING;
        PROPOSED (l, END) = true
       }

#ifndef SMALL
    /* The session's lease ends, or the client closes the session. */
    :: d_step { serving[l] && !closing[l] && !registry[l].closed ->
        closing[l] = true;
        PROPOSED (l, CLOSE) = true;
#ifdef CLOSED_BEFORE_APPLIED
        say_rolled_back (l);
#endif
        check ();
        skip
       }
    /* The client's low-water mark passes the transaction. */
    :: d_step { serving[l] && !marking[l] && !registry[l].marked && (gtx[l] == ABSENT || gtx[l] == ABORTED) &&
                !HOLDS_MARK (registry[l]) ->
        marking[l] = true;
        PROPOSED (l, MARK) = true
       }
#endif
    od
}

/* --- an agent and its resource manager ---------------------------------------------------------------------------- */

/* An agent that was restarted has forgotten the epoch, so it may carry out the orders of any leader.  But a leader
 * counts answers only from a database whose cursor has this leader's epoch. */
#ifdef UNFENCED
#define ACCEPTS(i, l) (l == 0 || fenced[i])
#else
#define ACCEPTS(i, l) (fenced[i] == (l == 1))
#endif

#define HAS_MARKER(i) (rm[i] == COMMITTED && !swept[i])

#ifdef ABSENT_IS_FINAL_NO
#define SAYS_NO(i) (known[i] == FINAL_NO || known[i] == NOTHING)
#elif defined (PREPARED_IS_FINAL_NO)
#define SAYS_NO(i) (known[i] == FINAL_NO || known[i] == YES)
#else
#define SAYS_NO(i) (known[i] == FINAL_NO)
#endif

inline tell_to (i, l)
{
    yes[FROM (l, i)] = yes[FROM (l, i)] || (ACCEPTS (i, l) && (known[i] == YES || HAS_MARKER (i)));
    no[FROM (l, i)] = no[FROM (l, i)] || (ACCEPTS (i, l) && SAYS_NO (i));
    done[FROM (l, i)] = done[FROM (l, i)] || (ACCEPTS (i, l) && commit[l] && HAS_MARKER (i))
}

/* Votes and acknowledgements, to every leader that counts them. */
inline tell (i)
{
    tell_to (i, 0);
    tell_to (i, 1);
    check ()
}

inline become (i, as, knowing)
{
    rm[i] = as;
    known[i] = knowing;
    tell (i)
}

#define COMMITS(l) \
    :: d_step { commit[l] && rm[i] != COMMITTED -> \
        assert (rm[i] == PREPARED); \
        become (i, COMMITTED, NOTHING); \
        skip \
       } \
    :: d_step { commit[l] && ACCEPTS (i, l) && HAS_MARKER (i) && !done[FROM (l, i)] -> tell (i); skip }

/* The leader still waits for the branch, and the agent finds no marker: the application would be told "mixed". */
#define MISSES_MARKER(l) \
    :: d_step { gtx[l] == COMMITTING && ACCEPTS (i, l) && swept[i] && !done[FROM (l, i)] -> assert (false) }

#define ROLLS_BACK(l) \
    :: d_step { rollback[l] && known[i] == OWN -> become (i, ROLLED, FINAL_NO); skip } \
    :: d_step { rollback[l] && rm[i] == PREPARED -> become (i, ROLLED, NOTHING); skip }

/* The markers of a commit are due when its End record is applied.  The history keeps them when the mark has passed. */
#ifdef SWEPT_BEFORE_APPLIED
#define IS_DUE(l) (registry[l].ended || gtx[l] == ENDING)
#else
#define IS_DUE(l) registry[l].ended
#endif
#define SWEEPS(l) :: d_step { HAS_MARKER (i) && serving[l] && ACCEPTS (i, l) && IS_DUE (l) -> swept[i] = true }

proctype agent (byte i)
{
end:
    do
    /* The first sweep of the new leader moves the cursor into its epoch. */
    :: d_step { serving[1] && !fenced[i] -> fenced[i] = true; tell (i); skip }

    /* A failed statement, an idle timer, the application's own rollback. */
    :: d_step { known[i] == OWN -> become (i, ROLLED, FINAL_NO); skip }

    /* PREPARE, asked for by a leader or with the last statement. */
    :: d_step { known[i] == OWN && (client == HINTED || client == ASKED) ->
        known[i] = PREPARE_SENT;
        preparing[i] = true
       }
    /* PREPARE succeeds.  The agent gets the answer, or finds the branch later. */
    :: d_step { preparing[i] ->
        preparing[i] = false;
        become (i, PREPARED, (known[i] == FINAL_NO -> FINAL_NO : YES));
        skip
       }
    /* The database refuses PREPARE, and the agent gets the answer. */
    :: d_step { preparing[i] && known[i] == PREPARE_SENT ->
        preparing[i] = false;
        become (i, ROLLED, FINAL_NO);
        skip
       }
    /* PREPARE is lost together with its session. */
    :: d_step { preparing[i] ->
        preparing[i] = false;
        become (i, ROLLED, (known[i] == FINAL_NO -> FINAL_NO : NOTHING));
        skip
       }
    /* The connection is lost, and the agent looks before PREPARE has run. */
    :: d_step { preparing[i] && known[i] == PREPARE_SENT ->
#ifdef LOST_IS_FINAL_NO
        become (i, rm[i], FINAL_NO);
#else
        become (i, rm[i], NOTHING);
#endif
        skip
       }
#ifdef TIMER_ENDS_PREPARED
    :: d_step { known[i] == YES -> become (i, ROLLED, FINAL_NO); skip }
#endif

    COMMITS (0)
    COMMITS (1)
    MISSES_MARKER (0)
    MISSES_MARKER (1)
    ROLLS_BACK (0)
    ROLLS_BACK (1)
    SWEEPS (0)
    SWEEPS (1)

    /* The agent dies, and a new one starts.  A session that runs PREPARE may live on.  A scan finds a prepared branch. */
    :: d_step { known[i] == OWN -> become (i, ROLLED, NOTHING); skip }
    /* The agent ends the session of a silent application, or finds the prepared branch. */
    :: d_step { IS_OWNED (i) && rm[i] == ACTIVE -> become (i, ROLLED, NOTHING); skip }
    :: d_step { IS_OWNED (i) && rm[i] == PREPARED && known[i] == NOTHING -> become (i, PREPARED, YES); skip }
    :: d_step { known[i] == PREPARE_SENT || known[i] == FINAL_NO ->
        become (i, rm[i], (rm[i] == PREPARED -> YES : NOTHING));
        skip
       }
    od
}

/* --- the client, and the end -------------------------------------------------------------------------------------- */

proctype application ()
{
end:
    do
#ifndef SMALL
    :: d_step { client == WORKING -> client = HINTED }
#endif
    :: d_step { client == WORKING || client == HINTED -> client = ASKED }
#ifdef ENLISTED
    /* The library prepares the branch without being asked.  Its vote has the epoch of its directory, which may be old. */
    :: d_step { client == ASKED && rm[1] == ACTIVE -> rm[1] = PREPARED; yes[FROM (0, 1)] = true }
    :: d_step { client == ASKED && rm[1] == ACTIVE && fenced[1] -> rm[1] = PREPARED; yes[FROM (1, 1)] = true }
    :: d_step { client == ASKED && rm[1] == ACTIVE -> become (1, ROLLED, FINAL_NO); skip }
    /* The library obeys the outcome, and reports the commit to the leader by itself. */
    :: d_step { (commit[0] || commit[1]) && rm[1] != COMMITTED ->
        assert (rm[1] == PREPARED);
        become (1, COMMITTED, NOTHING);
        done[FROM (0, 1)] = commit[0];
        done[FROM (1, 1)] = commit[1]
       }
    :: d_step { (rollback[0] || rollback[1]) && rm[1] == PREPARED -> become (1, ROLLED, NOTHING); skip }
#ifdef OWNER_COMMITS_EARLY
    :: d_step { rm[1] == PREPARED -> rm[1] = COMMITTED; check (); skip }
#endif
#ifdef OWNER_GIVES_UP
    :: d_step { rm[1] == PREPARED -> rm[1] = ROLLED; check (); skip }
#endif
#endif
    /* Nothing can be prepared, and no commit was asked for: nobody needs to be asked. */
    :: d_step { client == WORKING -> client = GONE_BACK; said_rolled_back = true; check (); skip }
#ifdef CLIENT_GIVES_UP
    :: d_step { client == ASKED && !said_rolled_back -> said_rolled_back = true; check (); skip }
#endif
    od
}

/* timeout: no process can do anything any more. */
proctype world ()
{
    timeout ->
    d_step {
        assert (rm[0] != PREPARED && rm[1] != PREPARED);
        assert (!decided || (rm[0] == COMMITTED && rm[1] == COMMITTED));
        assert (!HAS_MARKER (0) && !HAS_MARKER (1))
    }
}

init
{
    atomic {
        serving[0] = true;
#ifdef ENLISTED
        known[1] = NOTHING;
#endif
        run log ();
        run leader (0);
        run leader (1);
        run agent (0);
        run agent (1);
        run application ();
        run world ()
    }
}
