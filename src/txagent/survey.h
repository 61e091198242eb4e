/*
 * survey.h - the work items that ask a resource manager about its branches,
 * markers and sessions, and the sweep.
 *
 * Each function carries out one operation of core/common/work.h on a connection
 * with the recovery account, and fills in item->done.
 */
#ifndef TXAGENT_SURVEY_H
#define TXAGENT_SURVEY_H

#include "txagent/target.h"

void survey_settle (const target_t *target, txc_rm_conn_t *conn, item_t *item);

/* Also fills in item->foreign and item->sessions. */
void survey_scan (const target_t *target, txc_rm_conn_t *conn, item_t *item);

void survey_sweep (const target_t *target, txc_rm_conn_t *conn, item_t *item);

/* Fills in item->waits, and for ITEM_DESCRIBE item->texts.  The waits name enlisted and prepared branches.
 * The pool adds the branches of its own connections, and makes done.body. */
void survey_lock_waits (const target_t *target, txc_rm_conn_t *conn, item_t *item);

/* Fills in item->findings[scope], unless the connection is lost.  Leaves item->done alone. */
void survey_examine (const target_t *target, txc_rm_conn_t *conn, txc_rm_scope_t scope, item_t *item);

#endif
