/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transaction.h - a global transaction, on the coordinator's side.
 *
 * Two-phase commit with presumed abort and three-phase commit use
 * the same state machine.  A table has the allowed changes of state.  Every
 * change goes through gtx_move.
 */
#ifndef CORE_COORDINATOR_TABLES_TRANSACTION_H
#define CORE_COORDINATOR_TABLES_TRANSACTION_H

#include "base/hash.h"
#include "base/heap.h"
#include "base/list.h"
#include "core/protocol/message.h"
#include "core/protocol/quorum.h"
#include "core/protocol/record.h"
#include "core/protocol/retry.h"
#include "core/coordinator/tables/snapshots.h"

/* clang-format off */
#define GTX_MAP(X)                                                                                  \
    X (NEW, "new")                                                                                  \
    X (PREPARING, "preparing")            /* votes are requested, or wait for standbys */           \
    X (PRECOMMITTING, "pre-committing")   /* 3pc: all voted yes; PreCommit is sent */               \
    X (ELECTING, "electing")              /* 3pc: the group asks participants for their states */        \
    X (TERMINATING, "terminating")        /* 3pc: elected; PreCommit or PreAbort is sent */         \
    X (INTENT_LOGGING, "intent logging")  /* all others voted yes; Intent is proposed */            \
    X (LAST_ASKED, "last resource asked") /* Intent is applied; its answer is awaited */            \
    X (COMMIT_LOGGING, "commit logging")  /* all voted yes or read-only; Commit is proposed */      \
    X (ABORT_LOGGING, "abort logging")    /* Abort is proposed; nobody is told yet */               \
    X (COMMITTING, "committing")          /* Commit is applied; phase 2 runs */                     \
    X (ABORTING, "aborting")              /* finally rolled back; the branches are told */          \
    X (ENDING, "ending")                  /* all have acknowledged; End is proposed */              \
    X (TOLD, "told")                      /* no record; the answer is kept for repeated requests */ \
    X (GONE, "gone")
/* clang-format on */

#define GTX_ENUM(name, text) GTX_##name,
typedef enum gtx_state { GTX_MAP (GTX_ENUM) GTX_STATES } gtx_state_t;
#undef GTX_ENUM

/* The wait of a yes at the replication barrier of its database (barriers.h). */
typedef struct gtx_barrier {
    list_t link; /* on no list: the vote does not wait */
    struct gtx *gtx;
    uint64_t number; /* of the first query that covers the vote */
    uint64_t lock;   /* under which the vote was cast */
} gtx_barrier_t;

typedef struct gtx_branch {
    /* The branch as the library or the log has named it.  `ref.vote` is hearsay: it shows that the branch was
     * prepared, but only `vote` counts for the decision. */
    branch_ref_t ref;
    uint8_t vote; /* vote_t, cast in the leader's epoch */
    /* The heuristic end that the agent has reported.  Once it is recorded, it counts as the
     * acknowledgement. */
    uint8_t heur;
    bool has_committed; /* its yes comes from a committed marker */
    bool done;          /* the branch has acknowledged phase 2 */
    bool client_told;   /* the client knows that the branch is committed */
    bool presumed;      /* the agent found the branch gone, and presumes that it ended as decided */
    retry_t retry;      /* of the message that the branch needs now */
    gtx_barrier_t barrier;
    snapshots_branch_t running;
} gtx_branch_t;

/* Where the time of a commit went; see Outcome in txcoord.proto. */
typedef struct gtx_times {
    bool is_known;
    uint32_t prepare_ms;
    uint64_t last_voter;
    uint64_t decided_ms; /* 0: not yet */
} gtx_times_t;

typedef struct gtx {
    uint32_t magic;
    uint8_t state; /* gtx_state_t */
    hash_node_t node;
    list_t link; /* in the list of its session */
    heap_node_t timer;
    gtrid_t gtrid;
    bool decision_logged; /* the client wants its answer when the decision is durable */
    bool tell_client;     /* the client hears from the agents that the branches are committed */
    bool by_operator;     /* an operator commits it, because a branch has committed without a record */
    bool recovered;       /* the log had an Abort record before this leader began the rollback */
    bool passed;          /* the snapshots know that a branch may commit from now on (snapshots.h) */
    list_t held_link;     /* among the commits that wait for the end of a pause */
    /* The transaction is known to have two or more branches, so the application can be told "rolled back". */
    bool multi_branch;
    uint64_t route; /* of the client that waits; 0: none */
    uint64_t began_ms, deadline_ms;
    gtx_times_t times;
    uint32_t extended;     /* how often the deadline has passed without the right to roll back */
    int answer;            /* TXC_PENDING until the client may be told */
    errinfo_t *error;      /* the reason for the rollback; NULL: not known */
    char *label;           /* the application's name for the transaction, or NULL */
    bool waits_for_caches; /* the Commit is not proposed yet, because clients have cached its entries */
    blob_t *items;         /* the guards and entries of the key-value store that commit with it; NULL: none */
    uint32_t quota;        /* of the client's key, for these items */
    quorum_t quorum;       /* 3pc: the state of this terminator */
    uint64_t highest;      /* 3pc: the highest number that was received */
    uint64_t elect_ms;     /* 3pc: when the group becomes a terminator (again) */
    uint32_t elections;
    bool terminates; /* 3pc: it counts among those that the group terminates */
    int last;        /* the index of the last resource after Intent was proposed; -1 before */
    uint32_t n_branches;
    gtx_branch_t branches[];
} gtx_t;

gtx_t *gtx_new (const gtrid_t *gtrid, uint32_t n_branches, const branch_ref_t *branches, uint64_t now_ms);
void gtx_destroy (gtx_t **self_p);

/* Changes the state.  Asserts that the table allows this, and that the new state's invariant holds. */
void gtx_move (gtx_t *self, gtx_state_t to);

/* Notes the time of a vote that an agent has sent. */
void gtx_time_vote (gtx_t *self, const gtx_branch_t *branch, uint64_t now_ms);

/* Keeps the reason of the failure.  The first reason counts. */
void gtx_set_reason (gtx_t *self, const errinfo_t *error);

/* Tells the snapshots that none of its branches runs any more.  Returns true if one was running. */
bool gtx_stop_running (gtx_t *self);

/* Returns the branch as a Commit or Intent record lists it. */
branch_ref_t gtx_branch_recorded (const gtx_branch_t *branch);

/* Fills in an empty Commit record, and returns it. */
rec_t *gtx_fill_commit (const gtx_t *self, rec_t *record);

/* Returns the index of a branch, or -1. */
int gtx_find (const gtx_t *self, const char *rm, uint64_t token);

/* True if the branch has voted yes, and its database's standbys may still lack it. */
bool gtx_branch_awaits_standbys (const gtx_branch_t *branch);

/* True if every branch has voted yes or read-only, and no vote waits for standbys. */
bool gtx_is_agreed (const gtx_t *self);
/* The same for every branch but this one. */
bool gtx_is_agreed_but (const gtx_t *self, int index);
/* True if no branch wrote anything. */
bool gtx_is_read_only (const gtx_t *self);
/* True if every branch has acknowledged phase 2. */
bool gtx_is_acknowledged (const gtx_t *self);
/* True if the application's library still has to end one of its branches. */
bool gtx_is_with_library (const gtx_t *self);
/* True if the branch has run no statement at its agent, but on a connection of the application. */
bool gtx_branch_is_enlisted (const gtx_branch_t *branch);
/* True if an enlisted branch has not ended yet. */
bool gtx_awaits_enlisted (const gtx_t *self);
/* True if its Commit record is applied. */
bool gtx_is_committed (const gtx_t *self);
/* True if a Commit is recorded, or the transaction is finally rolled back. */
bool gtx_is_decided (const gtx_t *self);
/* True if a branch that voted yes has not reported its end yet: an operator may have committed it. */
bool gtx_is_awaited (const gtx_t *self);
/* True in the states PREPARING (in any mode), PRECOMMITTING, ELECTING and TERMINATING. */
bool gtx_is_open (const gtx_t *self);

const char *gtx_state_name (gtx_state_t state);

#endif
