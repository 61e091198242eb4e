/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_session.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <xa.h>

#include "base/mem.h"
#include "core/branch/script.h"
#include "sim_check.h"
#include "sim_trace.h"

txc_dialect_t sim_session_dialect (const sim_rm_t *rm)
{
    if (!rm->markers)
        return TXC_DIALECT_XA;
    return rm->kind == SIM_RM_PGSQL ? TXC_DIALECT_POSTGRESQL : TXC_DIALECT_MARIADB;
}

blob_t *sim_session_pack (const txc_step_t *step)
{
    static const char *const calls[] = {
        [TXC_XA_START] = "xa_start",   [TXC_XA_END] = "xa_end",           [TXC_XA_PREPARE] = "xa_prepare",
        [TXC_XA_COMMIT] = "xa_commit", [TXC_XA_ROLLBACK] = "xa_rollback", [TXC_XA_FORGET] = "xa_forget"};
    char text[SCRIPT_TEXT_SIZE], *at = text;
    if (step->call)
        at += sprintf (at, "%s%s", calls[step->call], step->flags == TMONEPHASE ? " in one phase" : "") + 1;
    for (int i = 0; i < step->n_sqls; i++)
        at += sprintf (at, "%s", step->sqls[i]) + 1;
    return blob_new (text, (size_t) (at - text));
}

uint8_t sim_session_run (sim_t *sim, sim_request_t *request)
{
    static void (*const models[]) (sim_query_t *) = {[TXC_DIALECT_POSTGRESQL] = sim_session_pg,
                                                     [TXC_DIALECT_MARIADB] = sim_session_my,
                                                     [TXC_DIALECT_XA] = sim_session_xa};
    sim_branch_t *branch = sim_rm_branch (sim, request);
    txc_sql_reply_t reply = {};
    sim_query_t query = {
        .sim = sim, .request = request, .branch = branch, .session = &branch->session, .reply = &reply};

    const char *first = (const char *) blob_data (request->work.body);
    const char *end = first + blob_size (request->work.body);
    for (const char *sql = first; sql < end && script_ok (&reply) && !reply.lost; sql += strlen (sql) + 1) {
        query.sql = sql;
        models[sim_session_dialect (request->rm)](&query);
    }

    if (request->reply)
        *request->reply = reply;
    return reply.lost ? WORK_LOST : WORK_OK;
}

bool sim_session_is_clean (const sim_branch_t *branch)
{
    const sim_session_t *session = &branch->session;
    return session->state == SIM_SESSION_IDLE && !session->settings.is_read_only &&
           !session->settings.has_owner_role;
}

/* --- for the models ------------------------------------------------------------------------------ */

static bool s_matches (const char *pattern, const char *sql)
{
    for (; *pattern && *pattern == *sql; pattern++)
        sql++;
    return strcmp (pattern, "*") == 0 || *pattern == *sql;
}

void sim_query_dispatch (sim_query_t *query, const sim_rule_t *rules)
{
    const char *rm = query->branch->rm->proc.name;
    sim_trace (query->sim, rm, "runs: %.70s", query->sql);
    while (rules->sql && !s_matches (rules->sql, query->sql))
        rules++;

    if (!rules->sql)
        sim_violation (query->sim, "unknown-statement", "the model of %s does not know: %.200s", rm,
                       query->sql);
    else if (rules->run)
        rules->run (query);
}

void sim_query_fail (sim_query_t *query, int native, const char *sqlstate, const char *text)
{
    sim_trace (query->sim, query->branch->rm->proc.name, "answers: %d %s %s", native, sqlstate, text);
    query->reply->native = native;
    copy_text (query->reply->sqlstate, sizeof query->reply->sqlstate, sqlstate);
    copy_text (query->reply->text, sizeof query->reply->text, text);
}

void sim_query_row (sim_query_t *query, const char *format, ...)
{
    char row[256];
    va_list args;
    va_start (args, format);
    vsnprintf (row, sizeof row, format, args);
    va_end (args);

    txc_sql_reply_t *reply = query->reply;
    reply->n_values = 0;
    for (const char *at = row; at; at = strchr (at, '|') ? strchr (at, '|') + 1 : nullptr)
        snprintf (reply->values[reply->n_values++], TXC_SQL_VALUE_SIZE, "%.*s", (int) strcspn (at, "|"), at);
}

const char *sim_query_argument (const sim_query_t *query, int i)
{
    const char *at = strchr (query->sql, '(');
    while (at && i-- > 0)
        at = strchr (at + 1, ',');
    return at ? at + 1 + strspn (at + 1, " '") : "";
}

uint64_t sim_query_number (const sim_query_t *query, int i)
{
    return (uint64_t) strtoll (sim_query_argument (query, i), nullptr, 10);
}

void sim_query_check_key (const sim_query_t *query, int first)
{
    const sim_branch_t *branch = query->branch;
    const gtrid_t *gtrid = &branch->tx->gtrid;
    const uint64_t key[] = {rm_key (gtrid->cluster, branch->rm->proc.name), gtrid->session, gtrid->n,
                            branch->token};
    for (int i = 0; i < 4; i++)
        if (sim_query_number (query, first + i) != key[i])
            sim_violation (query->sim, "wrong-name", "%s has a wrong key", sim_branch_name (branch));
}

void sim_query_check_proof (const sim_query_t *query, int i)
{
    const sim_branch_t *branch = query->branch;
    proof_key_t key = sim_rm_session_key (branch->rm, &branch->tx->gtrid);
    if (sim_query_number (query, i) != proof_of_marker (key, branch->tx->gtrid.n, branch->token))
        sim_violation (query->sim, "proof", "%s has a wrong proof", sim_branch_name (branch));
}

void sim_query_check_name (const sim_query_t *query, const char *name)
{
    if (!strstr (query->sql, name))
        sim_violation (query->sim, "wrong-name", "%s has another name in: %.200s",
                       sim_branch_name (query->branch), query->sql);
}

bool sim_query_is_active (const sim_query_t *query)
{
    return query->branch->server && sim_branch_state (query->branch) == SIM_BRANCH_ACTIVE;
}

uint8_t sim_query_finish (const sim_query_t *query, bool commit)
{
    uint8_t status = sim_rm_finish (query->sim, query->request, commit);
    query->branch->missed |= commit && status == WORK_ABSENT;
    return status;
}
