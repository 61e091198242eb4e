/*
 * databases.h - which agent serves each database, and which databases have
 * accepted this leader's log.
 *
 * Several agents may offer the same resource manager.  The database's lock does
 * not settle that, because after a failover each server grants it.  So the
 * leader chooses one agent, by an Agent record.  All others are standbys.
 *
 * The log may be an older copy, which lacks commits that the databases show.  So
 * each leader lets every database check its log (sweep.c).  Until a database has
 * accepted it, its agent gets no orders, its answers do not count, and "no
 * record" does not prove that an older transaction was rolled back.
 */
#ifndef CORE_COORDINATOR_TABLES_DATABASES_H
#define CORE_COORDINATOR_TABLES_DATABASES_H

#include "core/coordinator/tables/agents.h"
#include "core/coordinator/tables/transaction.h"

typedef struct databases databases_t;

/* The result of comparing a database with this leader's log (sweep.c). */
typedef enum check {
    CHECK_RUNNING,
    CHECK_PASSED,
    CHECK_FAILED_CURSOR, /* the log lacks the database's cursor */
    CHECK_FAILED_MARKER  /* the log cannot explain one of the database's markers */
} check_t;

/* This leader's knowledge of a database, which is not in the log. */
typedef struct database_check {
    uint8_t check;       /* check_t */
    uint64_t lock;       /* under which the cursor was read last; 0: it was not read yet */
    uint64_t identity;   /* rm_entry_t.database, at that time */
    uint64_t swept_slot; /* the cursor's slot in this log */
    bool gap;            /* the log has forgotten commits that were never checked in this database */
    errinfo_t error;     /* why the check has failed */
    gtrid_t unexplained; /* with token: the marker of CHECK_FAILED_MARKER */
    uint64_t token;
} database_check_t;

static inline bool database_is_rejected (const database_check_t *self)
{
    return self->check == CHECK_FAILED_CURSOR || self->check == CHECK_FAILED_MARKER;
}

databases_t *databases_new (replica_context_t *context, const agents_t *agents, cut_t *cut);
void databases_destroy (databases_t **self_p);

/* Returns the check of a database.  It is all 0 if rm is NULL, or was not checked yet. */
const database_check_t *databases_known (const databases_t *self, const state_rm_t *rm);

/* Returns the check of a database for sweep.c, which carries it out and writes its result. */
database_check_t *databases_for_sweep (databases_t *self, const state_rm_t *rm);

/* Proposes to choose the agent for each resource manager where it holds its lock and the place is free. */
void databases_consider (databases_t *self, const known_agent_t *agent);

/* A valid Agent record was applied. */
void databases_agent_applied (databases_t *self, const rec_t *record);

/* Proposes to remove the resource managers of this agent, except those that `alive` (unless NULL) still
 * offers. Returns their number. */
uint32_t databases_release (databases_t *self, const char *name, const known_agent_t *alive);

/* Returns how far the database has checked the log, under the present lock of the chosen agent. */
rm_state_t databases_rm_state (const databases_t *self, const char *name);

/* Returns the agent that gets the orders for this resource manager, or NULL: its state is not ACCEPTED. */
const known_agent_t *databases_server_of (const databases_t *self, const char *rm);

/* True if an answer of the database counts that was given under this lock. */
bool databases_lock_counts (const databases_t *self, const char *rm, uint64_t lock);

/* True if the history keeps too many entries for the sweep of this database. */
bool databases_is_overdue (const databases_t *self, const char *name);

/* Fills in the view for operators. */
void databases_view (const databases_t *self, const char *name, rm_view_t *view);

/* Proposes a Swept record for each cursor that has moved past entries of the history, in either direction. */
void databases_record_cursors (databases_t *self);

/* See replica_awaited. */
const char *databases_awaited (const databases_t *self, uint32_t *i);

/* True if a resource manager is on record, and all of them have accepted this leader's log. */
bool databases_have_accepted (const databases_t *self);

/* True if no lost value of the log can concern the transaction: its session was opened under this leader, or
 * the session's low-water mark passed it while all databases had accepted the log. */
bool databases_log_is_whole_for (const databases_t *self, const gtrid_t *gtrid);

/* True if "no record" proves that the transaction was not committed.  Otherwise the log may have lost its
 * commit. */
bool databases_may_presume (const databases_t *self, const gtrid_t *gtrid);

/* Like databases_may_presume, for a transaction whose branches are known. */
bool databases_may_abort (const databases_t *self, const gtx_t *gtx);

/* True if at least one database has rejected the log. */
bool databases_have_rejected (const databases_t *self);

/* True if a database's cursor proves that the log is an older copy, which may lack this transaction's commit.
 */
bool databases_log_may_lack_commit (const databases_t *self, const gtrid_t *gtrid);

/* True if an operator or a database says that this log is an older copy, and the transaction began
 * before the copy was restored. */
bool databases_log_may_lack_answers (const databases_t *self, const gtrid_t *gtrid);

/* A Loss record was applied, so the markers of all databases are judged anew. */
void databases_loss_applied (databases_t *self);

#endif
