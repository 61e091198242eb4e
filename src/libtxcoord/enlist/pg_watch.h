/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pg_watch.h - follows the results of a program's own statements on an enlisted connection of libpq.
 *
 * Only a result has the SQLSTATE and the command tag, and the program frees its results.  So a handler of
 * libpq's events keeps the last error with the connection, and how the program may have ended the branch.
 */
#ifndef LIBTXCOORD_ENLIST_PG_WATCH_H
#define LIBTXCOORD_ENLIST_PG_WATCH_H

#include <libpq-fe.h>

#include <txcoord/txc_steps.h>

/* Call this before a branch begins.  The connection owns what is kept, and PQfinish frees it. */
void pg_watch_attach (PGconn *conn);

/* Call this when the branch has begun. */
void pg_watch_begin (PGconn *conn);

/* Call this when the transaction begins a call of a service. */
void pg_watch_note_call (PGconn *conn);

/* True if the program has rolled back to a savepoint, while one from before such a call may have been open.
 */
bool pg_watch_may_have_kept_call (PGconn *conn);

/* Does what `last_error` of txc_enlist_driver_t must do. */
void pg_watch_report (PGconn *conn, txc_sql_reply_t *reply);

#endif
