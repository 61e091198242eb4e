/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_waiver.h - the cases in which the product cannot keep a guarantee.
 *
 * The checker excuses nothing silently.  Where a documented limit applies, it
 * counts a waiver instead of a violation, and each run prints these counts.
 * Each waiver has a condition of its own, which the header of sim_check.c states.
 */
#ifndef SIM_SIM_WAIVER_H
#define SIM_SIM_WAIVER_H

/* clang-format off */
#define SIM_WAIVER_MAP(X)                                                                                      \
    X (NO_MARKERS, "a resource manager without markers hid how a branch ended")                                \
    X (MIXED_UNSEEN, "data is torn and health does not object, because no witness has survived")                \
    X (LOST_ONE_PHASE, "a promoted replica or a backup has never received a one-phase commit")                 \
    X (BEYOND_HISTORY, "a copy lacks a commit that the log has forgotten; its gap is reported")                \
    X (UNSURE, "a commit that the database has is listed as perhaps lost, after accept-log")                   \
    X (LOST_DECISION, "an outcome changed: the restored log lacks it, and no database showed it")              \
    X (LOG_AND_DATA_LOST, "the restored log and a database both lack a commit")                                \
    X (LOST_HEURISTIC, "the restored log lacks the report of a commit by hand, whose marker was swept")        \
    X (ROW_LOST, "an outcome changed: a copy of a database lacks a promise of a three-phase commit")           \
    X (TWO_PRIMARIES, "an answer was true only for one of two primaries")                                      \
    X (EARLY_ANSWER, "an answer left before a commit by hand was reported")                                    \
    X (OPERATOR_WORD, "an answer rests on what an operator said about a branch")                               \
    X (OWN_COMMIT, "an application overcame the refusal of its COMMIT, and no report is logged")                \
    X (MISSED_TWICE, "a commit is called a hazard: library and agent missed a branch without markers")         \
    X (LEARNED_LATE, "a branch began in a copy, just after the log had learned a commit that it lacks")        \
    X (MEMBER_HAZARD, "a member that only read is called perhaps lost: no log or row knows it")                  \
    X (MEMBER_UNDECIDED, "a three-phase commit stays pending: it has lost its majority, or its records")       \
    X (MEMBER_BLOCKED, "with the group gone, a branch waits because no member answers for it")                 \
    X (UNSEEN_SESSION, "a stopped application holds a branch whose session no agent can find")                 \
    X (REFUSED_STAYS, "a marker 'refused' stays in its table")                                                 \
    X (NAMES_RESTORED, "seeds whose entries and locks were not checked after the log was restored")              \
    X (HOSTILE, "seeds in which a lie broke an invariant other than 'no process dies'")                        \
    X (SNAPSHOT_LOST, "a snapshot lacks a branch that its database had lost, or that was rolled back by hand")      \
    X (SNAPSHOT_BY_HAND, "a snapshot shows a branch that was committed by hand, or against an operator's word")     \
    X (SNAPSHOT_TWO_PRIMARIES, "a snapshot shows a last resource that committed on only one of two primaries")      \
    X (SNAPSHOT_SOLE_WRITER, "a snapshot shows a one-phase commit without another one that it has read")            \
    X (ACCEPTED_OLD_LOG, "the operator accepted a restored log")                                               \
    X (ACCEPTED_BY_HAND, "the operator accepted the log, because a commit by hand has no outcome in it")       \
    X (ACCEPTED_COPY, "the operator chose one of two writable copies of a database, or one that lacks commits") \
    X (RESOLVED_AFTER_LOSS, "the operator ended a branch that is older than an accepted loss")                 \
    X (RESOLVED_FORGOTTEN, "the operator ended a branch whose outcome the log may have forgotten")             \
    X (RESOLVED_MEMBER, "the operator ended a branch of a three-phase commit that lost its majority")          \
    X (RESTARTED_HOLDERS, "the operator restarted the applications, because a restored log kept a lock")       \
    X (LOCK_BROKEN, "the operator broke a lock that waited for a branch for which he had answered")
/* clang-format on */

#define SIM_WAIVER_ENUM(name, text) SIM_WAIVER_##name,
typedef enum sim_waiver { SIM_WAIVER_NONE, SIM_WAIVER_MAP (SIM_WAIVER_ENUM) SIM_WAIVERS } sim_waiver_t;
#undef SIM_WAIVER_ENUM

_Static_assert(SIM_WAIVERS <= 64, "sim_tx_t.waived has one bit for each waiver");

#endif
