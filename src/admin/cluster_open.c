/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_open.c - lists the open transactions.  Only the agents know these, and only the coordinator knows
 * their applications. */
#include "config.h"

#include "admin/cluster.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { ASKED_MAX = 100 }; /* sessions or transactions that one request names */

FIELDS_DEFINE (cluster_open_transaction, CLUSTER_OPEN_TRANSACTION)
FIELDS_DEFINE (cluster_open, CLUSTER_OPEN)

/* --- the processes of transactions -------------------------------------------------------- */

/* Returns the session of a transaction as the command "clients" names it, or "" for an invalid gtrid. */
static const char *s_session (const char *gtrid, region_t *region)
{
    gtrid_t parsed;
    if (!gtrid_parse (gtrid, strlen (gtrid), &parsed))
        return "";
    return region_printf (region, "%" PRIx64, parsed.session);
}

static const char *s_name_of (const answer_clients_t *answer, const char *key)
{
    for (size_t i = 0; i < answer->clients.n; i++)
        if (strcmp (answer->clients.items[i].key, key) == 0)
            return answer->clients.items[i].value;
    return "";
}

/* Sets the first n names, with one request.  `kind` is the member of the request that lists the keys. */
static int s_ask_names (const cluster_t *self, const char *kind, const char *const *keys, size_t n,
                        const char **names, errinfo_t *error)
{
    json_t *list = json_array();
    for (size_t i = 0; i < n; i++)
        json_array_append_new (list, json_string (keys[i]));

    json_t *request = json_pack ("{s:s, s:o}", "command", "clients", kind, list);
    const answer_clients_t *answer =
        admin_ask (self->endpoints, request, answer_clients_fields(), self->timeout_ms, self->region, error);
    if (!answer)
        return error->code;

    for (size_t i = 0; i < n; i++)
        names[i] = s_name_of (answer, keys[i]);
    return TXC_OK;
}

static const char **s_names (const cluster_t *self, const char *kind, field_texts_t keys, errinfo_t *error)
{
    const char **names = region_alloc (self->region, keys.n, sizeof *names);
    for (size_t first = 0; first < keys.n; first += ASKED_MAX) {
        size_t n = keys.n - first < ASKED_MAX ? keys.n - first : ASKED_MAX;
        if (s_ask_names (self, kind, keys.items + first, n, names + first, error) != TXC_OK)
            return NULL;
    }
    return names;
}

const char **cluster_name_clients (const cluster_t *self, field_texts_t gtrids, errinfo_t *error)
{
    field_texts_t sessions = {0};
    for (size_t i = 0; i < gtrids.n; i++)
        field_texts_add (&sessions, s_session (gtrids.items[i], self->region), self->region);
    return s_names (self, "sessions", sessions, error);
}

const char **cluster_name_transactions (const cluster_t *self, field_texts_t gtrids, errinfo_t *error)
{
    return s_names (self, "gtrids", gtrids, error);
}

/* --- from branches to transactions ------------------------------------------------------ */

static int s_by_gtrid (const void *a, const void *b)
{
    const answer_branch_t *x = &((const cluster_branch_t *) a)->branch;
    const answer_branch_t *y = &((const cluster_branch_t *) b)->branch;
    int order = strcmp (x->gtrid, y->gtrid);
    return order != 0 ? order : strcmp (x->rm, y->rm);
}

static int s_oldest_first (const void *a, const void *b)
{
    const cluster_open_transaction_t *x = a, *y = b;
    return (x->age_ms < y->age_ms) - (x->age_ms > y->age_ms);
}

static void s_add_branch (cluster_open_transaction_t *transaction, const cluster_branch_t *entry,
                          region_t *region)
{
    const answer_branch_t *branch = &entry->branch;
    const char *separator = *transaction->waits ? "; " : "";
    transaction->waits =
        region_printf (region, "%s%s%s: %s", transaction->waits, separator, branch->rm, branch->waits);
    transaction->statements += branch->statements;
    if (branch->age_ms > transaction->age_ms)
        transaction->age_ms = branch->age_ms;
    if (*branch->label)
        transaction->label = branch->label;

    cluster_branch_list_add (&transaction->branches, *entry, region);
}

static cluster_open_transaction_list_t s_group_by_transaction (cluster_branch_list_t branches,
                                                               region_t *region)
{
    cluster_open_transaction_list_t open = {0};
    if (branches.n == 0)
        return open;

    qsort (branches.items, branches.n, sizeof *branches.items, s_by_gtrid);
    for (size_t i = 0; i < branches.n; i++) {
        const char *gtrid = branches.items[i].branch.gtrid;
        if (i == 0 || strcmp (gtrid, branches.items[i - 1].branch.gtrid) != 0)
            cluster_open_transaction_list_add (
                &open, (cluster_open_transaction_t){.gtrid = gtrid, .waits = ""}, region);
        s_add_branch (&open.items[open.n - 1], &branches.items[i], region);
    }

    qsort (open.items, open.n, sizeof *open.items, s_oldest_first);
    return open;
}

cluster_open_t *cluster_list_open (const cluster_t *self, errinfo_t *error)
{
    const cluster_branches_t *found = cluster_list_branches (self, CLUSTER_OPEN, NULL, 0, error);
    if (!found)
        return NULL;

    cluster_open_t *report = region_alloc (self->region, 1, sizeof *report);
    report->open = s_group_by_transaction (found->branches, self->region);
    report->silent = found->silent;

    field_texts_t gtrids = {0};
    for (size_t i = 0; i < report->open.n; i++)
        field_texts_add (&gtrids, report->open.items[i].gtrid, self->region);
    const char **clients = cluster_name_clients (self, gtrids, error);
    const char **labels = clients ? cluster_name_transactions (self, gtrids, error) : NULL;
    if (!labels)
        return NULL;

    for (size_t i = 0; i < report->open.n; i++) {
        report->open.items[i].client = clients[i];
        if (*labels[i])
            report->open.items[i].label = labels[i];
    }
    return report;
}
