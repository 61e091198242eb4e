/* SPDX-License-Identifier: Apache-2.0 */
/*
 * databases.h - which agent serves each database, and which databases have
 * accepted this leader's log.
 *
 * Several agents may offer the same resource manager.  The database's lock does
 * not settle that, because after a failover each server grants it.  So the
 * leader chooses one agent, by an Agent record.  All others are standbys.  If two
 * agents prove that they hold their locks at once, the database has two writable
 * copies.  A Copy record then binds the name to one of them.
 *
 * The log may be an older copy, which lacks commits that the databases show.  So
 * each leader lets every database check its log (sweep.c).  Until a database has
 * done so, its agent gets no orders, and its answers do not count.  log_trust.h draws
 * the conclusions from the results of these checks.
 */
#ifndef CORE_COORDINATOR_TABLES_DATABASES_H
#define CORE_COORDINATOR_TABLES_DATABASES_H

#include "core/coordinator/tables/agents.h"
#include "core/coordinator/tables/transaction.h"

typedef struct databases databases_t;

/* The result of comparing a database with this leader's log (sweep.c). */
typedef enum check {
    CHECK_RUNNING,
    CHECK_BLOCKED, /* the log has the cursor, but the markers cannot be read: RM_STATE_BLOCKED */
    CHECK_PASSED,
    CHECK_FAILED_CURSOR, /* the log lacks the database's cursor: RM_STATE_REJECTED */
    CHECK_FAILED_MARKER  /* the log cannot explain one of the database's markers: RM_STATE_QUESTIONED */
} check_t;

enum { UNEXPLAINED_MAX = 64 };

/* An operator's consent for the copy with this lock.  The leader only passes it on: the agent stores it in
 * the database. */
typedef struct consent {
    uint64_t lock; /* 0: there is none, or the agent has taken it */
    uint64_t slot; /* of its Agent record */
} consent_t;

/* This leader's knowledge of a database, which is not in the log. */
typedef struct database_check {
    uint8_t check;            /* check_t */
    uint64_t lock;            /* under which the cursor was read last; 0: it was not read yet */
    uint64_t identity;        /* rm_entry_t.database, at that time */
    uint64_t swept_slot;      /* the cursor's slot in this log */
    uint64_t replicated_slot; /* the same for a cursor that the standbys have; 0: not known */
    bool gap;                 /* the log has forgotten commits that were never checked in this database */
    errinfo_t error;          /* why the check has failed */
    gtrid_t unexplained;      /* with token: the marker of CHECK_FAILED_MARKER */
    uint64_t token;
    uint32_t n_unexplained; /* the tokens of that marker, and of further ones like it */
    uint64_t unexplained_tokens[UNEXPLAINED_MAX];
    uint64_t lacks_position; /* after a failed check: the log may lack values from this position on */

    consent_t consent;

    uint64_t rival_lock;     /* of an agent that is not chosen, and seems to hold a lock, too */
    uint64_t rival_outlived; /* the lock that this agent has outlived, by its last request */
    uint64_t held_ms; /* when a holder of the lock was last heard, or a standby was ordered to take it */
} database_check_t;

static inline bool database_has_failed (const database_check_t *self)
{
    return self->check == CHECK_FAILED_CURSOR || self->check == CHECK_FAILED_MARKER;
}

databases_t *databases_new (replica_context_t *context, const agents_t *agents, snapshots_t *snapshots);
void databases_destroy (databases_t **self_p);

/* Returns the check of a database.  It is all 0 if rm is NULL, or was not checked yet. */
const database_check_t *databases_known (const databases_t *self, const state_rm_t *rm);

/* True if the database questions the log, and has this branch as committed without an outcome. */
bool databases_shows_commit (const databases_t *self, const branch_ref_t *branch);

/* Returns the check of a database for sweep.c, which carries it out and writes its result. */
database_check_t *databases_for_sweep (databases_t *self, const state_rm_t *rm);

/* Proposes to choose the agent for each resource manager where it holds its lock and no other agent serves.
 * Call this when the agent has just been heard: it also notes that these locks have a holder. */
void databases_consider (databases_t *self, const known_agent_t *agent);

/* Looks for a second writable copy of a database.  Call this for each sweep request of an agent that holds
 * its lock.  The leader tells an agent the lock of a rival.  The agent then scans, finds its own lock still
 * held, and returns the rival's number as `outlived`.  If two agents have done so for each other, both locks
 * were held at one moment, and the function proposes a Copy record.  Returns the rival's lock to tell this
 * agent next, or 0. */
uint64_t databases_compare_locks (databases_t *self, const known_agent_t *agent, const rm_entry_t *offer,
                                  uint64_t outlived);

/* True if the agent of this offer shall now end the session that holds the lock, because this leader does not
 * hear the holder.  Only one standby at a time gets this answer. */
bool databases_grant_takeover (databases_t *self, const rm_entry_t *offer);

/* True if no living agent says that it holds the lock of this resource manager. */
bool databases_is_vacant (const databases_t *self, const char *rm);

/* See EVENT_ACCEPT_DATABASE. */
int databases_consent (databases_t *self, const char *rm, const char *agent);

/* True if an operator has accepted the copy with this lock, and its agent has yet to store that. */
bool databases_has_consent (const databases_t *self, const char *rm, uint64_t lock);

/* Call this when a valid Agent record was applied. */
void databases_agent_applied (databases_t *self, const rec_t *record);

/* Proposes to remove the resource managers of this agent, except those that `alive` (unless NULL) still
 * offers. Returns their number. */
uint32_t databases_release (databases_t *self, const char *name, const known_agent_t *alive);

/* See EVENT_RM_REMOVE. */
int databases_remove (databases_t *self, const char *name);

/* Returns how far the database has checked the log, under the present lock of the chosen agent. */
rm_state_t databases_rm_state (const databases_t *self, const char *name);

/* Returns the agent that gets the orders for this resource manager, or NULL. */
const known_agent_t *databases_server_of (const databases_t *self, const char *rm);

/* True if this is the lock of the chosen agent, whether or not its database has accepted the log. */
bool databases_is_chosen (const databases_t *self, const char *rm, uint64_t lock);

/* True if the database's answers under this lock count. */
bool databases_accepts_lock (const databases_t *self, const char *rm, uint64_t lock);

/* True if a yes vote of this database must wait for its standbys (barriers.h). */
bool databases_is_replicated (const databases_t *self, const state_rm_t *rm);

/* True if the standbys may lack a sweep that has passed entries of the history. */
bool databases_has_unreplicated_sweep (const databases_t *self, const state_rm_t *rm);

/* Notes that the standbys have the cursor with this slot. */
void databases_sweep_replicated (databases_t *self, const state_rm_t *rm, uint64_t slot);

/* True if the history keeps too many entries for the sweep of this database. */
bool databases_is_overdue (const databases_t *self, const char *name);

/* Fills in the view for operators. */
void databases_view (const databases_t *self, const char *name, rm_view_t *view);

/* Proposes a Swept record for each cursor that has moved past entries of the history, in either direction. */
void databases_record_cursors (databases_t *self);

/* Call this when a Loss record was applied.  The markers of all databases are then judged anew. */
void databases_loss_applied (databases_t *self);

#endif
