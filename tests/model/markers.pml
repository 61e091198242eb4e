/* SPDX-License-Identifier: Apache-2.0 */
/*
 * markers.pml - commit markers, the sweep, and recovery from older copies of the databases and of the log.
 *
 * Each transaction has a branch in each of the databases A and B.  Agents have no memory: they ask their database.
 * The log is atomic, and the leader and an agent exchange a request and its answer in one step.  But an order to commit
 * or to roll back can still be carried out at any later time.  doc/internals/testing.md says what is left out.
 *
 * Properties
 *   - A committed transaction is not rolled back.  The exception is a commit that a restored log lacks, and that
 *     no database showed when it accepted this log.  Three-phase commit has one more: see allow_forgotten_vote.
 *   - A commit is called lost only if the database lacks it.  A database that is swept and has no gap names every
 *     commit that it lacks.
 *   - A log is rejected, or a heuristic commit is reported, only after a restore of the log or an end by hand.
 *   - In the end no branch is prepared, no marker of a commit is left, and every torn transaction has been reported.
 *
 * These macros choose the world:
 *
 *   TRANSACTIONS=2      two transactions instead of one
 *   COPY_A, COPY_B      the database is copied at any time, and is later restored from this copy
 *   COPY_LOG            the same for the log; a new leader follows
 *   ONE_SNAPSHOT        all copies are taken at the same moment; they are still restored one by one
 *   ELECTION            the leader changes once without a restore
 *   FORGETS             the log forgets outcomes
 *   BY_HAND             an administrator commits or rolls back one prepared branch
 *   LATE                an order to sweep A arrives late, and the leader reads the cursor before the markers
 *   GUARDED             a Commit record can be applied as an Abort, because its guard fails
 *   LAST_RESOURCE, THREE_PHASE   this protocol decides instead of two-phase commit
 *
 * Each of these macros removes one rule.  The checker must then find an error:
 *
 *   SWEEP_BEFORE_END    a commit's markers are due when it is decided
 *   SWEEP_ANY_CURSOR    a sweep does not compare the cursor with the one for which its list was made
 *   SWEEP_IS_SILENT     a sweep does not write "lost" for a missing marker
 *   REFUSED_STAYS       a sweep does not change "refused" to "lost"
 *   GAP_NOT_STORED      a sweep does not note that it has passed forgotten entries
 *   ONLY_STORED_GAP     a question does not carry the cursor, so the leader sees a gap only after a sweep
 *   GAP_IS_JUDGED       markers behind a gap are judged like others
 *   GAP_KEEPS_MARKERS   the operator's "repaired" clears the gap, but leaves the markers that the gap has excused
 *   REPAIRS_EARLY       "repaired" clears the gap while a prepared branch still waits for the operator
 *   NO_HEURISTIC        a marker that the outcome does not explain is not reported
 *   CURSOR_IGNORED      the leader accepts a cursor that is not in its log
 *   MARKERS_IGNORED     the leader does not compare the markers with its log
 *   ACCEPTS_UNSWEPT     a database accepts a leader before its cursor has this leader's epoch
 *   ONE_ACCEPTS         one database that has accepted the log is enough for a rollback
 *   RUNNING_EXPLAINS    a transaction that is running again explains a marker
 *   MODE_EXPLAINS       every marker of a three-phase commit is explained
 *   UNCHECKED_VOTES     votes count before their database has accepted the log
 *   LOSS_PRESUMES       after a Loss, the leader still rolls back older transactions
 *   LOSS_IS_SURE        after a Loss, a missing marker still means "lost"
 *   LOSS_COUNTS_NO      after a Loss, the "no" of a last resource still counts
 *   LOSS_KEEPS_SLOT     after a Loss, a cursor of the lost log keeps its slot
 *   LAST_ABORTS_ALONE   the "no" of a last resource counts before the other database has accepted the log
 *   INTENT_EXPLAINS_ALL an Intent also explains the markers of the other branches
 *   NO_REFUSAL          a last resource answers "no" without writing "refused"
 *   UNVOTED_ROLLS_BACK  an agent rolls back a prepared branch of a three-phase commit if it has no row
 */
#ifndef TRANSACTIONS
#define TRANSACTIONS 1
#endif
#define A 0
#define B 1
#define LOG 2
#define EPOCHS 3
#define EACH(t) for (t : 0 .. TRANSACTIONS - 1)
#define AT(t, d) ((t) * 2 + (d))

mtype:work = { ABSENT, PREPARED, DONE };
mtype:row = { NO_ROW, COMMITTED, REFUSED, LOST, UNSURE };

typedef database_t {
    mtype:work work[TRANSACTIONS] = ABSENT;
    mtype:row row[TRANSACTIONS] = NO_ROW; /* the marker, as other sessions see it */
    byte epoch = 1, slot;                 /* the cursor */
    bool gap
};

/* CLOSED: the session was closed, or its mark has passed, without an outcome.  FORGOTTEN: the same, and the log can
 * have forgotten an outcome. */
mtype:state = { UNDECIDED, INTENT, COMMIT, ABORT, CLOSED, FORGOTTEN };

/* Only the records that change the history take a slot here: End, Heuristic and Age. */
typedef log_t {
    mtype:state state[TRANSACTIONS] = UNDECIDED;
    bool ended[TRANSACTIONS];     /* the log has had an End record */
    byte entry[TRANSACTIONS * 2]; /* the slot at which the branch entered the history; 0: it is not there */
    byte forgot[2];               /* for each database, the highest slot of a forgotten entry */
    byte slot;
    byte after[EPOCHS + 1]; /* for each earlier epoch, its last slot + 1; 0: the log never had this epoch */
    byte epoch = 1;
    byte loss /* the epoch that logged a Loss; 0: none did */
};

mtype:due = { KEEP, EXPECTED, PERHAPS, HEURISTIC };
typedef order_t {
    byte from_epoch, from_slot, to_epoch, to_slot; /* from_epoch 0: there is no order */
    bool gap;
    mtype:due due[TRANSACTIONS] = KEEP
};

database_t db[2], db_copy[2];
log_t log, log_copy;
order_t order[2]; /* [0] is used within one step; [1] is the late order */

mtype:backup = { NOT_COPIED, COPIED, RESTORED };
mtype:backup backup[3] = NOT_COPIED;
bool elected, has_used_hand, has_delayed;

/* The leader's memory. */
bool cursor_read[2], accepted[2];

/* A transaction. */
byte born[TRANSACTIONS]; /* the epoch in which the session was opened; 0: the transaction has not begun */
bool open[TRANSACTIONS]; /* the branch in B is neither prepared nor ended yet */
bool commit_sent[TRANSACTIONS], rollback_sent[TRANSACTIONS];
bool last_asked[TRANSACTIONS]; /* the last resource was asked to commit */
bool member[TRANSACTIONS * 2]; /* three-phase commit: the branch has a row that an agent answers from */

/* Only the properties read these. */
bool by_hand[TRANSACTIONS];
bool unseen[TRANSACTIONS * 2]; /* the database accepted a restored log, and neither of them had the commit */
bool reported[TRANSACTIONS];   /* operators were told that the transaction may be torn */

hidden byte i, j, start;

#define WORK(t, d) db[d].work[t]
#define ROW(t, d) db[d].row[t]
#define STATE(t) log.state[t]
#define LOG_WAS_RESTORED (backup[LOG] == RESTORED)

/* --- what the leader concludes ------------------------------------------------------------------------------------ */

#define IS_BEFORE_LOSS(t) (born[t] != 0 && born[t] < log.loss)
#define HAS_OUTCOME(t) (STATE (t) == COMMIT || STATE (t) == ABORT)
#define IS_OVER(t) (STATE (t) == CLOSED || STATE (t) == FORGOTTEN)
#define IS_RUNNING(t) (born[t] != 0 && STATE (t) == UNDECIDED)

#define IS_IN_LOG(d) (db[d].epoch == log.epoch || db[d].slot < log.after[db[d].epoch])
#ifdef CURSOR_IGNORED
#define CURSOR_IS_GOOD(d) true
#else
#define CURSOR_IS_GOOD(d) (IS_IN_LOG (d) || db[d].epoch < log.loss)
#endif

/* A restored log uses slots again, so a cursor of the lost log counts only as far as both logs are the same. */
#ifdef LOSS_KEEPS_SLOT
#define SWEPT(d) db[d].slot
#else
#define SWEPT(d) (IS_IN_LOG (d) -> db[d].slot : (log.after[db[d].epoch] > 0 -> log.after[db[d].epoch] - 1 : 0))
#endif

#ifdef ONLY_STORED_GAP
#define HAS_GAP(d) db[d].gap
#else
#define HAS_GAP(d) (db[d].gap || SWEPT (d) < log.forgot[d])
#endif
#define IS_BEHIND_GAP(t, d) (STATE (t) == FORGOTTEN && HAS_GAP (d))

#ifdef ONE_ACCEPTS
#define ALL_ACCEPTED (accepted[A] || accepted[B])
#else
#define ALL_ACCEPTED (accepted[A] && accepted[B])
#endif
#ifdef LOSS_PRESUMES
#define MAY_PRESUME(t) (born[t] == log.epoch || ALL_ACCEPTED)
#else
#define MAY_PRESUME(t) (born[t] == log.epoch || (ALL_ACCEPTED && !IS_BEFORE_LOSS (t)))
#endif

#ifdef UNCHECKED_VOTES
#define COUNTS(d) CURSOR_IS_GOOD (d)
#else
#define COUNTS(d) accepted[d]
#endif
#define SAYS_YES(t, d) (COUNTS (d) && (WORK (t, d) == PREPARED || ROW (t, d) == COMMITTED))

/* The agent does not report the marker of a branch that is still a member of a three-phase commit. */
#define SHOWS(t, d) (ROW (t, d) == COMMITTED && !member[AT (t, d)])

#if defined (MARKERS_IGNORED) || defined (MODE_EXPLAINS)
#define IS_EXCUSED(t) true
#elif defined (RUNNING_EXPLAINS)
#define IS_EXCUSED(t) (STATE (t) == UNDECIDED)
#elif defined (INTENT_EXPLAINS_ALL)
#define IS_EXCUSED(t) (STATE (t) == INTENT)
#else
#define IS_EXCUSED(t) false
#endif
#ifdef GAP_IS_JUDGED
#define GAP_EXCUSES(t, d) false
#else
#define GAP_EXCUSES(t, d) IS_BEHIND_GAP (t, d)
#endif
#define IS_EXPLAINED(t, d) \
    (HAS_OUTCOME (t) || (STATE (t) == INTENT && (d) == B) || born[t] == log.epoch || \
     IS_BEFORE_LOSS (t) || GAP_EXCUSES (t, d) || IS_EXCUSED (t))
#define OBJECTS(t, d) (SHOWS (t, d) && !IS_EXPLAINED (t, d))
#define ANY_OBJECTS(d) (OBJECTS (0, d) || OBJECTS (TRANSACTIONS - 1, d))

/* --- steps that several processes take ---------------------------------------------------------------------------- */

inline commit_branch (t, d)
{
    WORK (t, d) = DONE;
    ROW (t, d) = COMMITTED
}

#define MAY_ROLL_BACK(t, d) (WORK (t, d) != DONE || by_hand[t] || unseen[AT (t, d)])

inline say_rolled_back (t)
{
    assert (!commit_sent[t] || LOG_WAS_RESTORED);
    assert (MAY_ROLL_BACK (t, A) && MAY_ROLL_BACK (t, B));
    rollback_sent[t] = true
}

inline log_abort (t)
{
    STATE (t) = ABORT;
    say_rolled_back (t)
}

inline add_entries (t)
{
    log.slot++;
    log.entry[AT (t, A)] = log.slot;
    log.entry[AT (t, B)] = log.slot
}

inline say_committed (t)
{
    assert (!rollback_sent[t] || LOG_WAS_RESTORED);
    commit_sent[t] = true;
    unseen[AT (t, A)] = false;
    unseen[AT (t, B)] = false
}

inline log_commit (t)
{
    STATE (t) = COMMIT;
#ifdef SWEEP_BEFORE_END
    add_entries (t);
#endif
    say_committed (t)
}

/* --- a transaction: the application, and the leader's decision ---------------------------------------------------- */

#if defined (LOSS_COUNTS_NO)
#define NO_COUNTS(t) ALL_ACCEPTED
#elif defined (LAST_ABORTS_ALONE)
#define NO_COUNTS(t) (accepted[B] && !IS_BEFORE_LOSS (t))
#else
#define NO_COUNTS(t) (accepted[B] && MAY_PRESUME (t))
#endif
#ifdef NO_REFUSAL
#define LAST_SAYS_NO(t) (ROW (t, B) == NO_ROW)
#else
#define LAST_SAYS_NO(t) (ROW (t, B) == REFUSED)
#endif
#ifdef LOSS_IS_SURE
#define IS_UNSURE(t) false
#else
#define IS_UNSURE(t) IS_BEFORE_LOSS (t)
#endif

#define MAY_DECIDE(t) (IS_RUNNING (t) && !IS_BEFORE_LOSS (t))
#define HAS_MEMBER(t) (member[AT (t, A)] || member[AT (t, B)])
#define IS_SENT(t) (commit_sent[t] || rollback_sent[t])
#define HAS_ENDED(t, d) (accepted[d] && WORK (t, d) != PREPARED)
#define IS_TRUTHFUL(t, d) (ROW (t, d) == COMMITTED || WORK (t, d) != DONE || IS_UNSURE (t))
#define IS_SWEPT(t, d) (log.entry[AT (t, d)] <= SWEPT (d))

proctype transaction (byte t)
{
end:
    do
    /* The transaction begins, and its first branch is prepared.  Transaction 0 begins first. */
    :: d_step { born[t] == 0 && (t == 0 || born[0] != 0) && accepted[A] && accepted[B] ->
        born[t] = log.epoch;
        WORK (t, A) = PREPARED;
#ifdef THREE_PHASE
        member[AT (t, A)] = true;
#endif
        open[t] = true
       }
    /* The second branch fails. */
    :: d_step { open[t] -> open[t] = false }
#ifndef LAST_RESOURCE
    /* The second branch is prepared.  In a three-phase commit, its row may be lost. */
    :: d_step { open[t] -> open[t] = false; WORK (t, B) = PREPARED }
#endif

#if defined (LAST_RESOURCE)
    :: d_step { MAY_DECIDE (t) && SAYS_YES (t, A) -> STATE (t) = INTENT; last_asked[t] = true }
    :: d_step { last_asked[t] && open[t] && ROW (t, B) == NO_ROW ->
        assert (!rollback_sent[t] || LOG_WAS_RESTORED);
        open[t] = false;
        commit_branch (t, B)
       }
#ifndef NO_REFUSAL
    /* An agent that does not know the branch gets the request, perhaps long after the sweep. */
    :: d_step { last_asked[t] && ROW (t, B) == NO_ROW -> ROW (t, B) = REFUSED }
#endif
    :: d_step { STATE (t) == INTENT && SAYS_YES (t, B) -> log_commit (t) }
    :: d_step { STATE (t) == INTENT && NO_COUNTS (t) && LAST_SAYS_NO (t) -> log_abort (t) }

#elif defined (THREE_PHASE)
    :: d_step { open[t] -> open[t] = false; WORK (t, B) = PREPARED; member[AT (t, B)] = true }
    /* The members decide without the log; threepc.pml shows that they agree.  The log learns it from one of them. */
    :: d_step { !IS_SENT (t) && member[AT (t, A)] && member[AT (t, B)] -> say_committed (t) }
    :: d_step { !IS_SENT (t) && HAS_MEMBER (t) -> say_rolled_back (t) }
    :: d_step { IS_RUNNING (t) && HAS_MEMBER (t) && commit_sent[t] -> log_commit (t) }
    :: d_step { IS_RUNNING (t) && HAS_MEMBER (t) && rollback_sent[t] && !commit_sent[t] -> STATE (t) = ABORT }

#else
    /* The library repeats its request at every leader, also at the leader of a restored log. */
    :: d_step { MAY_DECIDE (t) && SAYS_YES (t, A) && SAYS_YES (t, B) -> log_commit (t) }
#ifdef GUARDED
    :: d_step { MAY_DECIDE (t) && SAYS_YES (t, A) && SAYS_YES (t, B) -> log_abort (t) }
#endif
#endif

#ifndef THREE_PHASE
    /* A time-out, or a "no" that is not final. */
    :: d_step { IS_RUNNING (t) && MAY_PRESUME (t) -> log_abort (t) }
    :: d_step { born[t] != 0 && STATE (t) == UNDECIDED -> STATE (t) = CLOSED }
#endif

    /* Both agents have settled.  A missing marker makes the leader tell the application "mixed". */
    :: d_step { STATE (t) == COMMIT && !log.ended[t] && HAS_ENDED (t, A) && HAS_ENDED (t, B) ->
        assert (IS_TRUTHFUL (t, A) && IS_TRUTHFUL (t, B));
#ifndef SWEEP_BEFORE_END
        add_entries (t);
#endif
        log.ended[t] = true
       }

#ifdef FORGETS
    /* The log keeps an entry until it has been swept once. */
    :: d_step { (STATE (t) == ABORT || STATE (t) == CLOSED || (STATE (t) == COMMIT && log.ended[t])) &&
                !HAS_MEMBER (t) && IS_SWEPT (t, A) && IS_SWEPT (t, B) ->
        STATE (t) = FORGOTTEN;
        log.slot++;
        for (j : A .. B) {
            log.forgot[j] = (log.entry[AT (t, j)] > log.forgot[j] -> log.entry[AT (t, j)] : log.forgot[j]);
            log.entry[AT (t, j)] = 0
        }
        skip
       }
#endif
    od
}

/* --- a branch: its agent, and the operator ------------------------------------------------------------------------ */

#ifdef THREE_PHASE
/* The agent asks about a prepared branch that has no row. */
#define IS_PRESUMED(t, d) (!member[AT (t, d)] && (IS_RUNNING (t) || IS_OVER (t)))
#define IS_HEURISTIC(t, d) (STATE (t) == ABORT)
#else
#define IS_PRESUMED(t, d) IS_OVER (t)
#define IS_HEURISTIC(t, d) (STATE (t) == ABORT || (IS_OVER (t) && MAY_PRESUME (t) && !GAP_EXCUSES (t, d)))
#endif
#define NEEDS_OPERATOR(t, d) \
    (WORK (t, d) == PREPARED && !member[AT (t, d)] && !HAS_OUTCOME (t) && (IS_BEFORE_LOSS (t) || IS_BEHIND_GAP (t, d)))

/* No order is delayed for as long as the log keeps an outcome.  A member remembers the outcome by itself. */
#define IS_REMEMBERED(t, d) (STATE (t) != FORGOTTEN || member[AT (t, d)])

/* A limit of three-phase commit: if a member has ended and was forgotten, and both its database and the log have lost
 * the commit, then the member looks as if it had never voted, whatever the other database shows. */
inline allow_forgotten_vote (t, d)
{
    unseen[AT (t, 1 - d)] = unseen[AT (t, 1 - d)] || (LOG_WAS_RESTORED && backup[d] == RESTORED)
}

proctype branch (byte t; byte d)
{
end:
    do
    /* The agent or the owner carries out an order, also one of a log that is lost by now. */
    :: d_step { WORK (t, d) == PREPARED && commit_sent[t] && IS_REMEMBERED (t, d) -> commit_branch (t, d) }
    :: d_step { WORK (t, d) == PREPARED && rollback_sent[t] && IS_REMEMBERED (t, d) -> WORK (t, d) = ABSENT }

    /* The agent asks about the branch, and the log has no outcome. */
    :: d_step { WORK (t, d) == PREPARED && IS_PRESUMED (t, d) && MAY_PRESUME (t) && !IS_BEHIND_GAP (t, d) ->
#ifdef THREE_PHASE
        allow_forgotten_vote (t, d);
#endif
        say_rolled_back (t);
        WORK (t, d) = ABSENT
       }

#ifdef THREE_PHASE
    :: d_step { member[AT (t, d)] && WORK (t, d) != PREPARED && (log.ended[t] || STATE (t) == ABORT || IS_OVER (t)) ->
        member[AT (t, d)] = false
       }
    /* The leader asks a branch that has no row, so the branch refuses. */
    :: d_step { MAY_DECIDE (t) && !member[AT (t, d)] && !open[t] && COUNTS (d) ->
        allow_forgotten_vote (t, d);
        log_abort (t)
       }
#ifdef UNVOTED_ROLLS_BACK
    :: d_step { WORK (t, d) == PREPARED && !member[AT (t, d)] -> say_rolled_back (t); WORK (t, d) = ABSENT }
#endif
#endif

#ifndef NO_HEURISTIC
    /* The agent reports a marker of a transaction that did not commit. */
    :: d_step { accepted[d] && SHOWS (t, d) && IS_HEURISTIC (t, d) && IS_SWEPT (t, d) ->
        assert (by_hand[t] || LOG_WAS_RESTORED);
        STATE (t) = ABORT;
        rollback_sent[t] = true;
        log.ended[t] = false;
        log.slot++;
        log.entry[AT (t, d)] = log.slot;
        reported[t] = true
       }
#endif

    /* An operator ends a branch whose outcome the leader cannot tell, and knows the right outcome. */
    :: d_step { NEEDS_OPERATOR (t, d) && commit_sent[t] -> commit_branch (t, d) }
    :: d_step { NEEDS_OPERATOR (t, d) && !commit_sent[t] -> WORK (t, d) = ABSENT }

#ifdef BY_HAND
    :: d_step { !has_used_hand && WORK (t, d) == PREPARED ->
        has_used_hand = true;
        by_hand[t] = true;
        commit_branch (t, d)
       }
    :: d_step { !has_used_hand && WORK (t, d) == PREPARED ->
        has_used_hand = true;
        by_hand[t] = true;
        WORK (t, d) = ABSENT
       }
#endif
    od
}

/* --- a database: sweep, acceptance, repair ------------------------------------------------------------------------ */

/* The leader lists the entries after the cursor. */
inline make_order (o, d)
{
    start = SWEPT (d);
    o.from_epoch = db[d].epoch;
    o.from_slot = db[d].slot;
    o.to_epoch = log.epoch;
    o.to_slot = log.slot;
#ifndef GAP_NOT_STORED
    o.gap = start < log.forgot[d];
#endif
    EACH (i) {
        if
        :: log.entry[AT (i, d)] <= start -> o.due[i] = KEEP
        :: else -> o.due[i] = (STATE (i) == ABORT -> HEURISTIC : (IS_UNSURE (i) -> PERHAPS : EXPECTED))
        fi
    }
}

#if defined (SWEEP_IS_SILENT)
#define IS_MISSING(t, d) false
#elif defined (REFUSED_STAYS)
#define IS_MISSING(t, d) (ROW (t, d) == NO_ROW)
#else
#define IS_MISSING(t, d) (ROW (t, d) == NO_ROW || ROW (t, d) == REFUSED)
#endif

inline sweep_branch (t, d, kind)
{
    if
    :: kind != KEEP && WORK (t, d) == PREPARED -> commit_branch (t, d)
    :: else
    fi;
    if
    :: kind != KEEP && ROW (t, d) == COMMITTED -> ROW (t, d) = NO_ROW
    :: kind == PERHAPS && IS_MISSING (t, d) -> ROW (t, d) = UNSURE
    :: kind == EXPECTED && IS_MISSING (t, d) ->
        assert (WORK (t, d) != DONE);
        ROW (t, d) = LOST
    :: else
    fi
}

#define IS_UP_TO_DATE(d) (db[d].epoch == log.epoch && db[d].slot == log.slot)
#define IS_NAMED(t, d) (ROW (t, d) == LOST || ROW (t, d) == UNSURE)

inline sweep (o, d)
{
    db[d].epoch = o.to_epoch;
    db[d].slot = o.to_slot;
    db[d].gap = db[d].gap || o.gap;
    EACH (i) {
        sweep_branch (i, d, o.due[i]);
        assert (!IS_UP_TO_DATE (d) || db[d].gap || !log.ended[i] || WORK (i, d) == DONE || IS_NAMED (i, d))
    }
}

inline clear_order (o)
{
    o.from_epoch = 0;
    o.from_slot = 0;
    o.to_epoch = 0;
    o.to_slot = 0;
    o.gap = false;
    EACH (i) {
        o.due[i] = KEEP
    }
}

#ifdef SWEEP_ANY_CURSOR
#define FITS(o, d) (o.from_epoch != 0)
#else
#define FITS(o, d) (o.from_epoch == db[d].epoch && o.from_slot == db[d].slot)
#endif
#ifdef ACCEPTS_UNSWEPT
#define CURSOR_ACCEPTS(d) CURSOR_IS_GOOD (d)
#else
#define CURSOR_ACCEPTS(d) (db[d].epoch == log.epoch)
#endif
#ifdef LATE
#define MAY_READ_MARKERS(d) (!accepted[d] && cursor_read[d])
#else
#define MAY_READ_MARKERS(d) (!accepted[d] && CURSOR_ACCEPTS (d))
#endif
#define IS_REJECTED(d) (!CURSOR_IS_GOOD (d) || (MAY_READ_MARKERS (d) && ANY_OBJECTS (d)))

/* The markers that "txctl lost" shows as unlogged. */
#ifdef GAP_KEEPS_MARKERS
#define IS_UNLOGGED(t, d) (SHOWS (t, d) && !HAS_OUTCOME (t) && IS_BEFORE_LOSS (t))
#elif defined (THREE_PHASE)
#define IS_UNLOGGED(t, d) (SHOWS (t, d) && !HAS_OUTCOME (t) && (IS_BEFORE_LOSS (t) || IS_OVER (t)))
#else
#define IS_UNLOGGED(t, d) (SHOWS (t, d) && !HAS_OUTCOME (t) && (IS_BEFORE_LOSS (t) || IS_BEHIND_GAP (t, d)))
#endif
#define IS_LISTED(t, d) (IS_NAMED (t, d) || IS_UNLOGGED (t, d))
/* The agent refuses "repaired" while a branch waits for the operator.  A branch that has an outcome ends before the
 * operator is done. */
#ifdef REPAIRS_EARLY
#define WAITS(t, d) false
#else
#define WAITS(t, d) (NEEDS_OPERATOR (t, d) || (WORK (t, d) == PREPARED && STATE (t) == COMMIT))
#endif
#define MAY_REPAIR(d) \
    (accepted[d] && IS_UP_TO_DATE (d) && !WAITS (0, d) && !WAITS (TRANSACTIONS - 1, d) && \
     (db[d].gap || IS_LISTED (0, d) || IS_LISTED (TRANSACTIONS - 1, d)))

proctype database (byte d)
{
end:
    do
    :: d_step { CURSOR_IS_GOOD (d) && !IS_UP_TO_DATE (d) ->
        make_order (order[0], d);
        sweep (order[0], d);
        clear_order (order[0]);
        skip
       }
#ifdef LATE
    :: d_step { d == A && !has_delayed && CURSOR_IS_GOOD (d) && !IS_UP_TO_DATE (d) ->
        has_delayed = true;
        make_order (order[1], d);
        skip
       }
    :: d_step { d == A && FITS (order[1], d) -> sweep (order[1], d); clear_order (order[1]); skip }
    :: d_step { !accepted[d] && !cursor_read[d] && CURSOR_ACCEPTS (d) -> cursor_read[d] = true }
#endif

    :: d_step { MAY_READ_MARKERS (d) && !ANY_OBJECTS (d) ->
        accepted[d] = true;
        cursor_read[d] = false;
        EACH (i) {
            unseen[AT (i, d)] = unseen[AT (i, d)] ||
                (LOG_WAS_RESTORED && born[i] != 0 && WORK (i, d) != DONE && STATE (i) != COMMIT && !log.ended[i])
        }
        skip
       }

    /* The operator accepts a rejected log, and so takes over its older transactions. */
    :: d_step { IS_REJECTED (d) ->
        assert (LOG_WAS_RESTORED || has_used_hand);
        assert (log.loss < log.epoch);
        log.loss = log.epoch;
        EACH (i) {
            reported[i] = reported[i] || (IS_BEFORE_LOSS (i) && STATE (i) != COMMIT)
        }
        skip
       }

    /* The operator repeats the work that the database lacks, and then says "repaired". */
    :: d_step { MAY_REPAIR (d) ->
        EACH (i) {
            if
            :: IS_NAMED (i, d) -> WORK (i, d) = DONE; ROW (i, d) = NO_ROW
            :: IS_UNLOGGED (i, d) -> reported[i] = true; ROW (i, d) = NO_ROW
            :: else
            fi;
            if
            :: db[d].gap && log.ended[i] && WORK (i, d) == ABSENT -> WORK (i, d) = DONE
            :: else
            fi
        }
        db[d].gap = false
       }
    od
}

/* --- faults ------------------------------------------------------------------------------------------------------- */

inline copy_database (to, from)
{
    EACH (i) {
        to.work[i] = from.work[i];
        to.row[i] = from.row[i]
    }
    to.epoch = from.epoch;
    to.slot = from.slot;
    to.gap = from.gap
}

inline copy_log (to, from)
{
    EACH (i) {
        to.state[i] = from.state[i];
        to.ended[i] = from.ended[i];
        to.entry[AT (i, A)] = from.entry[AT (i, A)];
        to.entry[AT (i, B)] = from.entry[AT (i, B)]
    }
    for (i : 1 .. EPOCHS) {
        to.after[i] = from.after[i]
    }
    to.forgot[A] = from.forgot[A];
    to.forgot[B] = from.forgot[B];
    to.slot = from.slot;
    to.epoch = from.epoch;
    to.loss = from.loss
}

/* A copy that has been used is overwritten with these, so that it does not tell equal states apart. */
database_t empty_database;
log_t empty_log;

inline begin_leadership (number)
{
    log.after[log.epoch] = log.slot + 1;
    log.epoch = number;
    for (j : A .. B) {
        accepted[j] = false;
        cursor_read[j] = false
    }
}

/* A restore ends all sessions of the database.  So the agent loses its lock, and drops the orders that name it. */
inline restore_database (d)
{
    backup[d] = RESTORED;
    copy_database (db[d], db_copy[d]);
    copy_database (db_copy[d], empty_database);
    cursor_read[d] = false;
    if
    :: d == A -> clear_order (order[1])
    :: else
    fi;
    EACH (i) {
        open[i] = open[i] && d != B
    }
}

inline take_copy (x)
{
    backup[x] = COPIED;
    if
    :: x == LOG -> copy_log (log_copy, log)
    :: else -> copy_database (db_copy[x % 2], db[x % 2])
    fi
}

#ifdef COPY_A
#define COPIES_A true
#else
#define COPIES_A false
#endif
#ifdef COPY_B
#define COPIES_B true
#else
#define COPIES_B false
#endif
#ifdef COPY_LOG
#define COPIES_LOG true
#else
#define COPIES_LOG false
#endif
#define MAY_COPY(x) (backup[x] == NOT_COPIED && ((x) == A -> COPIES_A : ((x) == B -> COPIES_B : COPIES_LOG)))

proctype faults ()
{
end:
    do
#ifdef ONE_SNAPSHOT
    :: d_step { MAY_COPY (A) || MAY_COPY (B) || MAY_COPY (LOG) ->
        for (j : A .. LOG) {
            if
            :: MAY_COPY (j) -> take_copy (j)
            :: else
            fi
        }
        skip
       }
#else
    :: d_step { MAY_COPY (A) -> take_copy (A); skip }
    :: d_step { MAY_COPY (B) -> take_copy (B); skip }
    :: d_step { MAY_COPY (LOG) -> take_copy (LOG); skip }
#endif
    :: d_step { backup[A] == COPIED -> restore_database (A); skip }
    :: d_step { backup[B] == COPIED -> restore_database (B); skip }
    :: d_step { backup[LOG] == COPIED ->
        backup[LOG] = RESTORED;
        start = log.epoch + 1;
        copy_log (log, log_copy);
        copy_log (log_copy, empty_log);
        begin_leadership (start);
        skip
       }
#ifdef ELECTION
    :: d_step { !elected -> elected = true; start = log.epoch + 1; begin_leadership (start); skip }
#endif
    od
}

/* timeout: no process can do anything any more. */
proctype world ()
{
    timeout ->
    d_step {
        assert (accepted[A] && accepted[B]);
        EACH (i) {
            assert (WORK (i, A) != PREPARED && WORK (i, B) != PREPARED);
            assert (ROW (i, A) != COMMITTED && ROW (i, B) != COMMITTED);
            assert (WORK (i, A) == WORK (i, B) || reported[i])
        }
        skip
    }
}

init
{
    atomic {
        accepted[A] = true;
        accepted[B] = true;
        run transaction (0);
        run branch (0, A);
        run branch (0, B);
#if TRANSACTIONS == 2
        run transaction (1);
        run branch (1, A);
        run branch (1, B);
#endif
        run database (A);
        run database (B);
        run faults ();
        run world ()
    }
}
