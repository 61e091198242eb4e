/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_trust.h - how far this leader can trust that its log lacks no record of a transaction.
 *
 * The log may be an older copy, which lacks commits that the databases have carried out.  The evidence is the
 * checks of the databases (databases.h), the witnesses (paxos/witnesses.c), and an operator's Loss record.
 * log_trust turns this evidence into one level.  A caller compares that with the lowest level that allows its
 * action.
 */
#ifndef CORE_COORDINATOR_TABLES_LOG_TRUST_H
#define CORE_COORDINATOR_TABLES_LOG_TRUST_H

#include "core/coordinator/tables/databases.h"

/* Each level also allows what the lower ones allow. */
typedef enum trust {
    /* A database's cursor proves that the log is an older copy.  Not even an operator may decide. */
    TRUST_REJECTED,
    /* An operator has accepted that the log may lack this transaction's outcome.  An operator may decide. */
    TRUST_LOST,
    /* A database has a marker that the log cannot explain. */
    TRUST_QUESTIONED,
    /* No database has objected, but one has not answered yet.  The group may act as a participant of a
     * three-phase commit. */
    TRUST_UNCHECKED,
    /* All databases have accepted the log.  "No record" proves that the transaction has not committed, so the
     * leader may presume or record its rollback. */
    TRUST_ACCEPTED,
    /* No lost record can concern the transaction, whatever a database shows later.  Witnesses vouch for the
     * log, or this leader has opened the session, or the low-water mark has passed the transaction while the
     * log was whole.  A marker without an outcome is then a commit by hand. */
    TRUST_CERTAIN
} trust_t;

typedef struct log_trust log_trust_t;

log_trust_t *log_trust_new (replica_context_t *context, const databases_t *databases);
void log_trust_destroy (log_trust_t **self_p);

trust_t log_trust (const log_trust_t *self, const gtrid_t *gtrid);

/* Returns the level for all transactions together: REJECTED, QUESTIONED, UNCHECKED or ACCEPTED.  This is only
 * what the databases say, without the witnesses. */
trust_t log_trust_of_databases (const log_trust_t *self);

/* True if witnesses vouch for the log, or all databases have accepted it. */
bool log_trust_is_whole (const log_trust_t *self);

/* True if the leader may roll back a transaction whose branches it knows.  This needs TRUST_ACCEPTED, or that
 * the transaction's own databases have all accepted the log.  Then an objection of another database does not
 * matter, because a lost commit of this transaction would have shown in its own. */
bool log_trust_may_abort (const log_trust_t *self, const gtx_t *gtx);

/* Returns the next resource manager whose database has not accepted the log yet, or NULL.  *i is the position
 * of the iteration: begin with 0. */
const char *log_trust_awaited (const log_trust_t *self, uint32_t *i);

/* True if maintenance blocks the check of this database, and all others have accepted the log.  The check
 * looks for committed branches that the log does not know.  A branch that is still prepared here is none of
 * those, so its transaction need not wait for this database's check. */
bool log_trust_awaits_only_blocked (const log_trust_t *self, const char *rm);

/* Returns the time of day after which the log may have lost values, according to the objecting databases.  0:
 * it is not known. */
uint64_t log_trust_lost_since_ms (const log_trust_t *self);

/* Proposes the next Witness record, if one is due.  Call this when a replica has answered a heartbeat. */
void log_trust_name_witness (log_trust_t *self);

#endif
