/* SPDX-License-Identifier: Apache-2.0 */
/*
 * witnesses.pml - when a new leader may trust its log without asking the databases.
 *
 * Three replicas hold up to three elections, one for each ballot.  Any replica can be restored from an older copy of
 * its disk, and then begins a new run.  The values are one commit and the Witness records.  Slots are left out: a
 * replica has a set of values, and a candidate takes all values that its majority has.  A request and its answer are
 * one step, but a leader can pause for any time between two steps, also after it has been replaced.
 *
 * Property: if witnesses vouch for a leader, it has each commit that was chosen before its election began.  A commit
 * does not count if a replaced leader has had it chosen, with a restored replica that has forgotten its promise.  No
 * check at an election can find such a commit, because the later leader is already at work.
 *
 * The first leader is trusted, as if all databases had accepted its log.  Each of these macros removes one rule:
 *
 *   ANY_RUN        a replica counts as a witness although it has been started anew
 *   ONE_WITNESS    one witness among the promises is enough
 *   NO_CATCH_UP    a run becomes a witness before it has the values that its replica may have lost
 *   NO_CONFIRM     a leader names a run without asking the witnesses whether it still leads
 *   ANY_LEADER     a leader names witnesses although nobody vouches for its own log
 */
#define N 3
#define COMMIT 1
#define WITNESS(r, life) (2 << (2 * (r) + (life))) /* the record that names this run; a replica has the runs 0 and 1 */
#define IS_NAMED(values, r) (((values) & WITNESS(r, runs[r])) != 0)
#define HAS_MAJORITY(bits) ((bits) == 3 || (bits) >= 5)

byte promised[N], values[N]; /* on disk */
byte runs[N];
byte ballots;
byte commit_ballot, commit_acks; /* the latest ballot under which the commit was accepted, and by whom */
bool is_chosen;

/* The leadership of each replica.  The ballot 0 means that it does not lead. */
byte ballot[N], log[N];
bool is_trusted[N];
byte heard[N]; /* a bit for each replica whose present run this leader has heard */
byte safe[N];  /* of these: the run has promised to this leader, or witnesses have answered after it was heard */
byte owed[N];  /* of these: the leader had the commit when it first heard the run */

inline depose(who)
{
    ballot[who] = 0; log[who] = 0; is_trusted[who] = false; heard[who] = 0; safe[who] = 0; owed[who] = 0
}

inline accept(leader, acceptor, some)
{
    promised[acceptor] = ballot[leader];
    if
    :: acceptor != leader -> depose(acceptor)
    :: else
    fi;
    values[acceptor] = values[acceptor] | some;
    if
    :: (some & COMMIT) && ballot[leader] >= commit_ballot ->
        commit_acks = (ballot[leader] == commit_ballot -> commit_acks : 0) | 1 << acceptor;
        commit_ballot = ballot[leader];
        is_chosen = is_chosen || (HAS_MAJORITY(commit_acks) && commit_ballot == ballots)
    :: else
    fi
}

#define THIRD (3 - l - r)
#define COUNT_NAMED(l) (IS_NAMED(log[l], 0) + IS_NAMED(log[l], 1) + IS_NAMED(log[l], 2))

/* The candidate l gets the promise of r.  If they are not both witnesses, it may also wait for the third promise. */
inline elect()
{
    ballots++;
    ballot[l] = ballots;
    promised[l] = ballots;
    promised[r] = ballots;
    depose(r);
    log[l] = values[l] | values[r];
    heard[l] = 1 << l | 1 << r;
    safe[l] = heard[l];
    owed[l] = (log[l] & COMMIT) << r;
#if defined(ANY_RUN)
    is_trusted[l] = (log[l] & (WITNESS(l, 0) | WITNESS(l, 1))) && (log[l] & (WITNESS(r, 0) | WITNESS(r, 1)));
#elif defined(ONE_WITNESS)
    is_trusted[l] = IS_NAMED(log[l], l) || IS_NAMED(log[l], r);
#else
    is_trusted[l] = IS_NAMED(log[l], l) && IS_NAMED(log[l], r);
#endif
    if
    :: ballots > 1 && !is_trusted[l] ->
        promised[THIRD] = ballots;
        depose(THIRD);
        log[l] = log[l] | values[THIRD];
        heard[l] = 7;
        safe[l] = 7;
        owed[l] = (log[l] & COMMIT) << r | (log[l] & COMMIT) << THIRD;
        is_trusted[l] = COUNT_NAMED(l) >= 2
    :: skip
    fi;
    assert(!is_trusted[l] || !is_chosen || (log[l] & COMMIT));
    is_trusted[l] = is_trusted[l] || ballots == 1;
    accept(l, l, log[l])
}

/* The replica comes back with any part of its values, and with any older promise. */
inline restore()
{
    runs[r] = 1;
    depose(r);
    if
    :: values[r] = 0
    :: values[r] = values[r] & ~COMMIT
    :: skip
    fi;
    if
    :: promised[r] = 0
    :: skip
    fi;
    for (i : 0 .. N - 1) {
        heard[i] = heard[i] & ~(1 << r);
        safe[i] = safe[i] & ~(1 << r);
        owed[i] = owed[i] & ~(1 << r)
    }
    i = 0
}

#ifdef NO_CATCH_UP
#define HAS_CAUGHT_UP(l, r) true
#else
#define HAS_CAUGHT_UP(l, r) (!(owed[l] >> r & 1) || (values[r] & COMMIT))
#endif
#ifdef ANY_LEADER
#define MAY_NAME(l) true
#else
#define MAY_NAME(l) is_trusted[l]
#endif
#define LEADS(l) (ballot[l] != 0 && ballots < 3) /* nothing matters after the last election */
#define FOLLOWS(l, r) (LEADS(l) && promised[r] <= ballot[l])
#define IS_SAFE(l, r) ((safe[l] >> r & 1) != 0)

/* The steps between a leader or candidate l and another replica r. */
proctype pair(byte l; byte r)
{
    end:
    do
    :: atomic { ballots < 3 && (ballots > 0 || (l == 0 && r == 1)) -> elect() }
    :: atomic { FOLLOWS(l, r) && (log[l] & COMMIT) -> accept(l, r, COMMIT) }
    :: atomic { FOLLOWS(l, r) -> accept(l, r, (log[l] & ~COMMIT)) }
    :: atomic {
        FOLLOWS(l, r) && !(heard[l] >> r & 1) ->
        heard[l] = heard[l] | 1 << r;
        owed[l] = owed[l] | (log[l] & COMMIT) << r
    }
#ifdef NO_CONFIRM
    :: atomic { LEADS(l) -> safe[l] = heard[l] }
#else
    :: atomic { FOLLOWS(l, r) && IS_NAMED(log[l], l) && IS_NAMED(log[l], r) -> safe[l] = heard[l] }
#endif
    :: atomic {
        LEADS(l) && MAY_NAME(l) && IS_SAFE(l, r) && HAS_CAUGHT_UP(l, r) ->
        log[l] = log[l] | WITNESS(r, runs[r]) | WITNESS(l, runs[l]);
        accept(l, l, log[l])
    }
    od
}

proctype replica(byte r)
{
    byte i;
    end:
    do
    :: atomic { LEADS(r) && commit_ballot == 0 -> log[r] = log[r] | COMMIT; accept(r, r, COMMIT) }
    :: atomic { ballots > 0 && ballots < 3 && runs[r] == 0 -> restore() }
    od
}

init
{
    atomic {
        run pair(0, 1); run pair(0, 2); run pair(1, 0); run pair(1, 2); run pair(2, 0); run pair(2, 1);
        run replica(0); run replica(1); run replica(2)
    }
}
