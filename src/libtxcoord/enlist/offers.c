/* SPDX-License-Identifier: Apache-2.0 */
/*
 * offers.c - tells a remote binding in advance how to begin and prepare a branch.
 *
 * Scripts do no I/O, so the steps of a branch in which nothing fails can be computed before any of them runs.
 * The binding runs those that it needs, and reports the replies later.  The real script then makes the same
 * steps again, reads these replies, and goes on as usual.
 *
 * The steps for PostgreSQL depend on facts about the session, and a pool chooses the session only later.  So
 * an offer is for a kind: a digest of these facts, under which the session cache keeps them.
 */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/id.h"
#include "libtxcoord/transaction.h"

enum { KIND_OF_MARIADB = 1 }; /* Its steps are the same for all sessions. */

/* --- kinds --------------------------------------------------------------------------------------- */

static uint64_t s_digest (const pg_session_t *session)
{
    char facts[4 * SCRIPT_ROLE_SIZE];
    int size = snprintf (facts, sizeof facts, "%" PRIx64 " %" PRIx32 " %d%d%d%d%d%d %s%c%s",
                         session->checked_lock, session->login, session->has_idle_limit,
                         session->is_deferrable, session->roles, session->is_writable, session->is_direct,
                         session->is_owner, session->owner, '\0', session->role);
    return digest64 (0, facts, (size_t) size) | UINT64_C (1) << 63;
}

uint64_t txc_tx_connection_kind (txc_tx_t *tx, const char *rm)
{
    const enlisted_t *one = tx ? enlist_find (tx, rm) : NULL;
    if (one && one->script.connection.dialect == TXC_DIALECT_MARIADB)
        return KIND_OF_MARIADB;
    if (!one || one->script.connection.dialect != TXC_DIALECT_POSTGRESQL || !one->script.pg.checked_lock)
        return 0;

    pg_session_t facts = one->script.pg;
    facts.is_writable = facts.is_writable && one->script.connection.is_writable;
    uint64_t kind = s_digest (&facts);
    session_cache_save_kind (tx->engine->session_cache, rm, kind, &facts);
    return kind;
}

/* --- offering ------------------------------------------------------------------------------------ */

/* Tells the core of an offer, and keeps the transaction's last error. */
static int s_tell (txc_tx_t *tx, op_t op, const script_t *script)
{
    errinfo_t kept = tx->error;
    client_event_t event = enlist_event (script, op);
    int rc = tx_run (tx, &event, NULL);
    tx->error = kept;
    return rc;
}

/* Returns the script as it will be at its first step of a prepare, or NULL.  Serializable branches vote in an
 * order, which only the core knows.  After a branch that has only read, the other one can commit in one
 * phase, so none must be prepared in advance. */
static script_t *s_foresee_prepare (const script_t *script)
{
    bool may_spare_prepare = script->connection.dialect == TXC_DIALECT_POSTGRESQL &&
                             !script->connection.read_only && script_probably_reads (script);
    script_t *copy = script->keeps_order || may_spare_prepare ? NULL : malloc (sizeof *copy);
    if (!copy)
        return NULL;

    *copy = *script;
    copy->step.reply = (txc_sql_reply_t){};
    script_next (copy);
    script_start (copy, WORK_PREPARE, false);
    return copy;
}

const txc_step_t *txc_tx_offer (txc_tx_t *tx, const char *rm, uint64_t kind, int read_only)
{
    if (tx_enter (tx) != TXC_OK || !kind || enlist_find (tx, rm))
        return NULL;

    txc_connection_t connection = {.dialect =
                                       kind == KIND_OF_MARIADB ? TXC_DIALECT_MARIADB : TXC_DIALECT_POSTGRESQL,
                                   .read_only = read_only,
                                   .pipelines = true,
                                   .session = kind,
                                   .is_writable = true,
                                   .is_unwatched = true};
    if (enlist_add (tx, rm, &connection) != TXC_OK)
        return NULL;

    enlisted_t *one = tx->enlisted;
    if (s_tell (tx, OP_OFFER, &one->script) != TXC_OK) {
        enlist_remove (tx, one);
        return NULL;
    }

    /* An earlier step would ask the session something, because its facts are unknown or too old. */
    enlist_start_begin (tx);
    if (one->script.over || !one->script.step.is_last) {
        s_tell (tx, OP_OFFER_UNUSED, &one->script);
        enlist_remove (tx, one);
        return NULL;
    }

    one->state = CONNECTION_OFFERED;
    one->foreseen = s_foresee_prepare (&one->script);
    one->script.step.next = one->foreseen ? &one->foreseen->step : NULL;
    return &one->script.step;
}

/* --- the binding's report ------------------------------------------------------------------------ */

int txc_tx_offer_end (txc_tx_t *tx, const char *rm, const txc_sql_reply_t *begin,
                      const txc_sql_reply_t *prepare)
{
    int rc = tx_enter (tx);
    if (rc != TXC_OK)
        return rc;

    enlisted_t *one = enlist_find (tx, rm);
    bool has_begun = begin && !begin->lost && script_ok (begin);
    if (!one || one->state != CONNECTION_OFFERED || (prepare && (!has_begun || !one->foreseen))) {
        tx_fail (tx, TXC_EPROTO,
                 "these steps were not offered, or a branch was prepared before it had begun");
        return tx_set_rollback_only (tx);
    }

    if (!begin) {
        s_tell (tx, OP_OFFER_UNUSED, &one->script);
        enlist_remove (tx, one);
        return TXC_OK;
    }
    if (!prepare)
        s_tell (tx, OP_OFFER_BEGUN, &one->script);

    if (!has_begun) {
        one->script.step.reply = *begin;
        enlist_resume (tx, one);
        tx_set_limit (tx, shell_left_ms (tx->deadline_ms));
        tx->pending = OP_ENLIST;
        return TXC_PENDING;
    }

    /* The reply must be the one from which the prepare was foreseen. */
    one->script.step.reply = (txc_sql_reply_t){};
    script_next (&one->script);
    one->state = prepare ? CONNECTION_VOTED : CONNECTION_IDLE;
    if (prepare)
        one->reply = *prepare;
    return TXC_OK;
}
