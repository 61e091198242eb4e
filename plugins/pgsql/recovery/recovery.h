/* SPDX-License-Identifier: Apache-2.0 */
/*
 * recovery.h - prepared branches and their markers, from any connection.
 *
 *     finish.c        lists and finishes prepared branches
 *     markers.c       settles, lists and sweeps markers
 *     participants.c  reads and writes the rows of three-phase commits
 *     standbys.c      lists the standbys, and how far they are
 *     waits.c         lists the sessions that wait for locks
 */
#ifndef PGSQL_RECOVERY_H
#define PGSQL_RECOVERY_H

#include "pgsql/connection/connection.h"

/* --- finish.c ------------------------------------------------------- */

txc_rm_status_t pg_list_prepared (txc_rm_conn_t *conn, txc_rm_found_fn *found, void *arg,
                                  txc_rm_error_t *error);
txc_rm_status_t pg_list_prepared_in_server (txc_rm_conn_t *conn, txc_rm_found_fn *found, void *arg,
                                            txc_rm_error_t *error);
txc_rm_status_t pg_finish (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool commit, txc_rm_error_t *error);

/* Writes the branch's name in PostgreSQL: gtrid ":" bqual.  False: a part is too long, or has a character
 * that would need quoting. */
bool pg_gid (const txc_rm_xid_t *xid, char gid[PG_GID_SIZE]);

/* Splits gtrid ":" bqual.  False: the gid has another form. */
bool pg_gid_parse (const char *gid, txc_rm_found_t *found);

/* Validates a prepared branch that keeps the order of its conflicts: OK, ERROR (it must be rolled back),
 * LOST. */
txc_rm_status_t pg_validate_gid (txc_rm_conn_t *conn, const char *gid, bool wrote, txc_rm_error_t *error);
txc_rm_status_t pg_validate (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error);

/* --- markers.c ------------------------------------------------------ */

txc_rm_status_t pg_settle (txc_rm_conn_t *conn, const txc_rm_key_t *key, bool refuse, txc_rm_error_t *error);
txc_rm_status_t pg_list_markers (txc_rm_conn_t *conn, uint64_t rm, txc_rm_cursor_t *cursor, uint32_t max,
                                 txc_rm_marker_fn *found, void *arg, txc_rm_error_t *error);
txc_rm_status_t pg_sweep (txc_rm_conn_t *conn, uint64_t rm, const txc_rm_cursor_t *from,
                          const txc_rm_cursor_t *to, uint32_t n, const txc_rm_marker_t *markers,
                          txc_rm_error_t *error);

/* Ends a transaction of the plugin itself, and returns status unless that fails.  It reports a connection
 * that was lost earlier in the transaction. */
txc_rm_status_t pg_end_own (txc_rm_conn_t *conn, bool commit, txc_rm_status_t status, txc_rm_error_t *error);

/* A key as the parameters rm, session, n, token and mode. */
enum { PG_KEY_PARAMS = 5 };
typedef struct pg_key_text {
    char values[PG_KEY_PARAMS][PG_NUMBER_SIZE];
} pg_key_text_t;
/* Fills text, and points params to its values. */
void pg_key_params (const txc_rm_key_t *key, pg_key_text_t *text, const char *params[PG_KEY_PARAMS]);

/* Reads rm->secret: OK, RETRY, LOST.  If maintenance locks the table, the old value stays, with OK. */
txc_rm_status_t pg_read_secret (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* --- participants.c ------------------------------------------------- */

txc_rm_status_t pg_read_participants (txc_rm_conn_t *conn, txc_rm_participant_fn *found, void *arg,
                                      txc_rm_error_t *error);
txc_rm_status_t pg_write_participants (txc_rm_conn_t *conn, uint32_t n, const txc_rm_change_t *changes,
                                       txc_rm_error_t *error);

/* --- standbys.c ----------------------------------------------------- */

/* A program that gets the server's log. */
typedef struct pg_sender {
    txc_rm_standby_t standby;
    bool can_confirm; /* synchronous_standby_names matches it */
    bool is_hidden;   /* It may be a standby, but the role may not see that. */
} pg_sender_t;

typedef struct pg_senders {
    txc_rm_log_t log;
    uint32_t count;
    pg_sender_t *list;
    PGresult *result; /* has the names */
} pg_senders_t;

/* After OK, the caller frees *senders. */
txc_rm_status_t pg_read_senders (txc_rm_conn_t *conn, pg_senders_t *senders, txc_rm_error_t *error);
void pg_free_senders (pg_senders_t *senders);

/* Returns the first name of a list with commas, and its length, and moves *names on; NULL at its end. */
const char *pg_next_name (const char **names, size_t *length);

/* Compares as synchronous_standby_names does: without regard to case.  names can be NULL. */
bool pg_is_among (const char *names, const char *name);

txc_rm_status_t pg_list_standbys (txc_rm_conn_t *conn, txc_rm_log_t *log, txc_rm_standby_fn *found, void *arg,
                                  txc_rm_error_t *error);

/* --- waits.c -------------------------------------------------------- */

uint64_t pg_session (const txc_rm_conn_t *conn);
txc_rm_status_t pg_lock_waits (txc_rm_conn_t *conn, bool describe, txc_rm_wait_fn *found, void *arg,
                               txc_rm_error_t *error);

#endif
