/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_open.c - lists the open transactions.  Only the agents know these, and only the coordinator knows
 * their applications. */
#include "config.h"

#include "admin/cluster.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "admin/admin.h"

enum { ASKED_MAX = 100 }; /* sessions that one request names */

/* --- from branches to transactions ------------------------------------------------------ */

static json_t *s_transaction (json_t *transactions, const char *gtrid)
{
    json_t *one = json_object_get (transactions, gtrid);
    if (one)
        return one;
    one = json_pack ("{s:s, s:s, s:i, s:i, s:s, s:[]}", "gtrid", gtrid, "client", "", "age_ms", 0,
                     "statements", 0, "waits", "", "branches");
    json_object_set_new (transactions, gtrid, one);
    return one;
}

static void s_add_branch (json_t *transactions, json_t *branch)
{
    json_t *one = s_transaction (transactions, admin_text (branch, "gtrid"));
    long long age_ms = admin_int (one, "age_ms"), age = admin_int (branch, "age_ms");
    const char *waits = admin_text (one, "waits");
    json_object_set_new (one, "waits",
                         json_sprintf ("%s%s%s: %s", waits, *waits ? "; " : "", admin_text (branch, "rm"),
                                       admin_text (branch, "waits")));
    json_object_set_new (one, "age_ms", json_integer (age > age_ms ? age : age_ms));
    json_object_set_new (one, "statements",
                         json_integer (admin_int (one, "statements") + admin_int (branch, "statements")));
    if (*admin_text (branch, "label"))
        json_object_set (one, "label", json_object_get (branch, "label"));
    json_array_append (json_object_get (one, "branches"), branch);
}

static int s_compare (const void *a, const void *b)
{
    long long x = admin_int (*(json_t *const *) a, "age_ms"), y = admin_int (*(json_t *const *) b, "age_ms");
    return (x < y) - (x > y);
}

static json_t *s_sort (json_t *transactions)
{
    size_t n = 0;
    const char *key;
    json_t *one, *list = json_array(),
                 **sorted = mem_alloc ((json_object_size (transactions) + 1) * sizeof *sorted);
    json_object_foreach (transactions, key, one)
    {
        sorted[n++] = one;
    }
    qsort (sorted, n, sizeof *sorted, s_compare);
    for (size_t i = 0; i < n; i++)
        json_array_append (list, sorted[i]);
    free (sorted);
    return list;
}

/* --- whose they are ----------------------------------------------------------------------- */

static const char *s_session (const json_t *transaction, char text[17])
{
    const char *gtrid = admin_text (transaction, "gtrid");
    gtrid_t parsed;
    text[0] = '\0';
    if (gtrid_parse (gtrid, strlen (gtrid), &parsed))
        snprintf (text, 17, "%" PRIx64, parsed.session);
    return text;
}

/* Adds "client" to the elements of `open` from the index `from` on, to as many as fit into one request. */
static int s_name_clients (const cluster_t *self, const json_t *open, size_t from, errinfo_t *error)
{
    char text[17];
    size_t end = from + ASKED_MAX < json_array_size (open) ? from + ASKED_MAX : json_array_size (open);
    json_t *sessions = json_array();
    for (size_t i = from; i < end; i++)
        json_array_append_new (sessions, json_string (s_session (json_array_get (open, i), text)));
    json_t *request = json_pack ("{s:s, s:o}", "command", "clients", "sessions", sessions);
    json_t *answer = admin_ask (self->endpoints, request, self->timeout_ms, error);
    json_decref (request);
    if (!answer)
        return error->code;
    for (size_t i = from; i < end; i++) {
        json_t *one = json_array_get (open, i);
        const char *client = admin_text (json_object_get (answer, "clients"), s_session (one, text));
        json_object_set_new (one, "client", json_string (client));
    }
    json_decref (answer);
    return TXC_OK;
}

int cluster_add_clients (const cluster_t *self, json_t *list, errinfo_t *error)
{
    int rc = TXC_OK;
    for (size_t i = 0; rc == TXC_OK && i < json_array_size (list); i += ASKED_MAX)
        rc = s_name_clients (self, list, i, error);
    return rc;
}

int cluster_add_open (const cluster_t *self, json_t *answer, errinfo_t *error)
{
    json_t *found = json_object(), *transactions = json_object(), *branch;
    size_t index;
    int rc = cluster_add_branches (self, CLUSTER_OPEN, NULL, 0, found, error);
    json_array_foreach (admin_list (found, "branches"), index, branch)
    {
        s_add_branch (transactions, branch);
    }
    json_t *open = s_sort (transactions);
    if (rc == TXC_OK)
        rc = cluster_add_clients (self, open, error);
    json_object_set_new (answer, "open", open);
    json_object_set (answer, "silent", json_object_get (found, "silent"));
    json_decref (transactions);
    json_decref (found);
    return rc;
}
