/* SPDX-License-Identifier: Apache-2.0 */
/*
 * view.h - what operators and tests see of an agent's branches and databases.
 *
 * All pointers are valid until the agent's next step.
 */
#ifndef CORE_AGENT_VIEW_H
#define CORE_AGENT_VIEW_H

#include "core/protocol/work.h"

/* The state of a branch, as operators see it. */
typedef enum branch_phase {
    BRANCH_ACTIVE,    /* the branch has not voted, so it can only be rolled back */
    BRANCH_PREPARING, /* the branch is being prepared, or the database is asked about it */
    BRANCH_READ_ONLY, /* the branch has voted read-only, so it can be ended without harm */
    BRANCH_IN_DOUBT,  /* the branch is prepared, and can be committed or rolled back by hand */
    BRANCH_ENDING     /* the branch is decided, and is being ended */
} branch_phase_t;

/* A branch that has not ended. */
typedef struct branch_view {
    branch_id_t id;
    uint64_t number; /* work_t.branch; 0: the branch is open on a connection of its application */
    uint64_t key;    /* key_grant_t.key of the first statement while the branch is open; otherwise 0 */
    uint64_t route;  /* to the application, while the branch takes statements; otherwise 0 */
    uint64_t age_ms;
    uint64_t waits_ms; /* for how long it has been in this state */
    uint64_t doubt_ms; /* BRANCH_ENDING: for how long it had waited for its decision before */
    const char *rm;
    const char *state;    /* for example "active", "prepared" or "committing" */
    const char *waits;    /* the reason why the branch waits */
    const char *label;    /* the application's name for the transaction, or "" */
    const char *obstacle; /* why its end has failed until now, or "" */
    uint32_t statements;
    uint8_t phase;    /* branch_phase_t */
    uint8_t vote;     /* vote_t */
    bool quarantined; /* the leader cannot tell its outcome, so an operator must decide */
    bool pinned;      /* the branch has a connection of the agent */
    bool is_queued;   /* the branch waits for its first connection */
    bool is_open;     /* the branch is prepared, but its application still works within its time-out */
} branch_view_t;

/* True if the branch has voted, and waits for an operator or has waited for too long. */
static inline bool branch_view_is_stuck (const branch_view_t *view)
{
    bool has_voted = view->phase != BRANCH_ACTIVE && view->phase != BRANCH_PREPARING;
    bool is_overdue = has_voted && !view->is_open && view->doubt_ms + view->waits_ms >= STUCK_MS;
    return view->quarantined || is_overdue;
}

/* Returns false to stop the iteration. */
typedef bool (branch_visit_fn) (void *arg, const branch_view_t *view);

/* An operator is shown so many markers of each of the two lists.  A repair deletes only these. */
enum { LOST_LISTED_MAX = 20000 };

/* The waits for a connection that have ended since the agent's start. */
typedef struct queue_totals {
    uint64_t n_waits, waited_ms;
    uint64_t n_refused; /* of these waits, with TXC_EOVERLOAD */
} queue_totals_t;

typedef struct database_view {
    uint32_t permits; /* how many branches can have a connection now */
    queue_totals_t queue;
    bool attached;          /* the agent holds its lock there, and has searched for prepared branches */
    bool locked_out;        /* the database answers, but another agent holds the lock */
    bool is_full;           /* the server has no connection for the agent */
    uint8_t rm_state;       /* rm_state_t */
    const char *last_error; /* why the database is not served or not swept, or "" */
    cursor_t cursor;
    bool is_verified; /* the copy was compared with all commits of the log (verification.h) */
    const char *hold; /* why it takes no branch without an operator's consent, or "" */

    /* If the cursor has a gap: how long ago the agent has found that gap, under its present lock. */
    uint64_t gap_ms;

    /* How long ago the last complete scan began.  UINT64_MAX: there was none. */
    uint64_t scanned_ms;

    /* How long ago the sweep began that the following lists rest on.  UINT64_MAX: there was none. */
    uint64_t swept_ms;
    const blob_t *lost;     /* markers of the kinds LOST and UNSURE (protocol/markers.h) */
    const blob_t *unlogged; /* markers of commits for which the coordinator's log has no outcome */
    marker_t restore;       /* the note of a restore (protocol/markers.h); kind 0: there is none */
    bool truncated;         /* the database has more markers than one scan reads */

    /* The name of a standby of the database in each of these conditions (candidates.h), or "". */
    const char *lagging_standby, *left_out_standby;
} database_view_t;

/* A connection that is reserved for one client. */
typedef struct reservation_view {
    uint64_t number; /* work_t.reservation */
    uint64_t key;    /* key_grant_t.key */
    uint64_t route;  /* to the client */
    const char *rm;
} reservation_view_t;

typedef void reservation_visit_fn (void *arg, const reservation_view_t *view);

#endif
