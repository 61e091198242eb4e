/* SPDX-License-Identifier: Apache-2.0 */
/*
 * watch.h - what the agent tells its operators about one database.
 *
 * The state of a database is sampled again and again, but only a change is
 * worth a line in the log.  A watch remembers what was logged.  It also keeps
 * the parts of the last scan that the core does not need.
 */
#ifndef TXAGENT_WATCH_H
#define TXAGENT_WATCH_H

#include "core/agent/view.h"
#include "txagent/item.h"

typedef struct watch {
    const char *rm; /* the name of the resource manager */

    bool is_locked_out;      /* the last attempt found the lock with another agent */
    buffer_t foreign;        /* listed_t: the prepared branches of other clusters, from the last scan */
    buffer_t others;         /* the same for the branches of this cluster under other names */
    buffer_t sessions;       /* enlisted_session_t, from the last scan */
    buffer_t suspects;       /* suspect_t, from the last scan */
    const suspect_t *forged; /* a suspect that the scan before has listed, too; or NULL */

    /* The state that was logged last. */
    char scan_error[TEXT_MAX + 1], sweep_error[TEXT_MAX + 1];
    char refusal[TEXT_MAX + 1]; /* why the leader cannot choose this agent, as last logged */
    char hold[TEXT_MAX + 1];    /* see database_view_t */
    char unsafe[TEXT_MAX + 1];  /* see scan_t.refusal */
    char lagging[TEXT_MAX + 1], left_out[TEXT_MAX + 1]; /* standbys of the database */
    uint8_t rm_state;                                   /* rm_state_t */
    bool gap, has_foreign;
    size_t n_lost, n_unlogged;
} watch_t;

/* The name must outlive the watch. */
void watch_init (watch_t *self, const char *rm);
void watch_fini (watch_t *self);

/* Takes the result of a scan or a step of a sweep, and the item's lists of foreign branches and sessions. */
void watch_result (watch_t *self, item_t *item);

/* Logs what has changed in the core's view of the database. */
void watch_view (watch_t *self, const database_view_t *view);

/* Returns the server's number for the session that had this enlisted branch at the last scan, or 0. */
uint64_t watch_session_of (const watch_t *self, const branch_id_t *id);

/* Returns how many markers in the list have this kind. */
size_t watch_count (const blob_t *markers, marker_kind_t kind);

#endif
