/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sessions.h - the sessions of clients: their opening, leases, low-water marks and close.
 *
 * A client numbers its transactions.  Its low-water mark says that it knows the outcomes of all lower
 * numbers, so the coordinator can forget them.
 *
 * The log records the opening, the low-water marks and the close (state_session_t).  This table has the facts
 * that only the leader knows.  A new leader gives every open session a new lease.
 */
#ifndef CORE_COORDINATOR_TABLES_SESSIONS_H
#define CORE_COORDINATOR_TABLES_SESSIONS_H

#include "core/coordinator/tables/directory.h"
#include "core/coordinator/tables/gtx_table.h"
#include "core/coordinator/tables/log_trust.h"
#include "core/kv/server.h"

typedef struct sessions sessions_t;

/* The states of a lease, in the order in which it takes them.  Whether the close is applied is in the log's
 * state. */
typedef enum session_lease_state {
    LEASE_RUNNING,       /* this leader has not begun to close the session */
    LEASE_AWAITS_LAST,   /* the lease is over, but the close waits for the answer of a last resource */
    LEASE_CLOSE_PROPOSED /* SessionClose is proposed */
} session_lease_state_t;

sessions_t *sessions_new (replica_context_t *context, const log_trust_t *trust, gtx_table_t *table,
                          directory_t *directory, const kv_server_t *kv_server);
void sessions_destroy (sessions_t **self_p);

session_lease_state_t sessions_lease_state (const sessions_t *self, const state_session_t *session);

/* Returns the latest low-water mark that the client has sent, which may not be recorded yet. */
uint64_t sessions_low_water (const sessions_t *self, const state_session_t *session);

/* Returns when sessions_tick is due, or NEVER_MS. */
uint64_t sessions_next_ms (const sessions_t *self);

/* Like sessions_renew, but sets no timer, and is harmless for a session whose lease is over.  A lease is
 * never shortened, because locks are held under it. */
void sessions_extend (sessions_t *self, const state_session_t *session);

/* Gives an open session a whole lease from now on. */
void sessions_renew (sessions_t *self, const state_session_t *session);

/* True if the message is about an open session of another client. */
bool sessions_is_of_other_principal (const sessions_t *self, const msg_t *message);

/* Handles SESSION_OPEN. */
void sessions_open (sessions_t *self, const msg_t *message);

/* Answers the client that waits for the SessionOpen record which was applied in this slot. */
void sessions_open_applied (sessions_t *self, const state_session_t *session, uint64_t slot);

/* Handles SESSION_KEEPALIVE. */
void sessions_keepalive (sessions_t *self, const msg_t *message);

/* True if a prepared branch of this age has had its time.  That is the time-out of its transaction, as the
 * client tells it, or transaction/timeout if the client does not.  The limit of the client's key cuts it
 * short, but not below transaction/timeout. */
bool sessions_is_overdue (const sessions_t *self, const gtrid_t *gtrid, uint64_t age_ms);

/* Keeps the markers of the session's one-phase commits for a while after its lease has ended, because other
 * processes may ask for these outcomes.  Does nothing if a sweep may have deleted them already. */
void sessions_keep_markers (sessions_t *self, const state_session_t *session);

/* Returns the lowest n whose one-phase marker must stay, or UINT64_MAX.  No leader of this log has ever let a
 * sweep delete a marker from there on. */
uint64_t sessions_markers_kept_from (const sessions_t *self, uint64_t session);

/* See replica_each_key_holder. */
void sessions_each_key_holder (const sessions_t *self, key_holder_visit_fn *visit, void *arg);

/* See replica_client. */
const char *sessions_client (const sessions_t *self, uint64_t session);

/* Tries the close again if it waits for a last resource (LEASE_AWAITS_LAST).  Otherwise does nothing. */
void sessions_resume_close (sessions_t *self, const state_session_t *session);

/* Handles SESSION_CLOSE. */
void sessions_close (sessions_t *self, const msg_t *message);

/* Tells the client that the log has closed its session. */
void sessions_tell_closed (sessions_t *self, const state_session_t *session);

/* Closes the sessions whose lease has ended. */
void sessions_tick (sessions_t *self);

/* A new leader closes the sessions whose locks an earlier one has released. */
void sessions_close_lapsed (sessions_t *self);

/* Tells all known clients the new members, and renews their leases from now on. */
void sessions_announce_members (sessions_t *self);

/* Gives the directory a new version, and sends it to all sessions. */
void sessions_announce_directory (sessions_t *self);

/* Takes the client's new low-water mark.  Forgets kept answers below it.  Proposes a LowWater record if
 * enough transactions are below it, or always if eager. */
void sessions_take_low_water (sessions_t *self, const state_session_t *session, uint64_t low, bool eager);

#endif
