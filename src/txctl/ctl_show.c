/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_show.c - list, show, in-doubt, branches. */
#include "config.h"

#include <stdio.h>

#include "base/duration.h"
#include "txctl/ctl.h"
#include "admin/admin.h"
#include "cli/table.h"

/* --- transactions ------------------------------------------------------------------- */

static const ctl_column_t s_branch_columns[] = {
    {"rm", "rm"}, {"token", "token"}, {"state", "state"}, {"waits for", "waits"}, {"heuristic", "heur"}};

enum { BRANCH_COLUMNS = sizeof s_branch_columns / sizeof *s_branch_columns };

/* Adds one cell that lists each waiting branch of the transaction with the reason. */
static void s_add_waits (tool_table_t *table, const json_t *transaction)
{
    char text[2048] = "";
    size_t index, size = 0;
    json_t *branch;
    json_array_foreach (admin_list (transaction, "branches"), index, branch)
    {
        const char *waits = admin_text (branch, "waits");
        if (!*waits || size >= sizeof text)
            continue;
        size += (size_t) snprintf (text + size, sizeof text - size, "%s%s: %s", size ? "; " : "",
                                   admin_text (branch, "rm"), waits);
    }
    tool_table_add (table, text);
}

/* Appends the transaction's label, if there is one, to the name of the client. */
static void s_add_labels (const json_t *list)
{
    size_t index;
    json_t *one;
    json_array_foreach (list, index, one)
    {
        const char *label = admin_text (one, "label");
        if (*label)
            json_object_set_new (one, "client", json_sprintf ("%s (%s)", admin_text (one, "client"), label));
    }
}

static void s_print_transactions (const json_t *answer)
{
    static const ctl_column_t columns[] = {{"gtrid", "gtrid"}, {"state", "state"},   {"outcome", "outcome"},
                                           {"age", "age_ms"},  {"client", "client"}, {"waits for", NULL}};
    enum { N = sizeof columns / sizeof *columns };
    tool_table_t *table = ctl_table_new (columns, N);
    size_t index;
    json_t *transaction;
    s_add_labels (admin_list (answer, "transactions"));
    json_array_foreach (admin_list (answer, "transactions"), index, transaction)
    {
        for (int i = 0; i < N - 1; i++)
            ctl_table_add (table, transaction, columns[i].key);
        s_add_waits (table, transaction);
    }
    ctl_table_print (&table);
}

static size_t s_count (const json_t *answer, const char *key)
{
    return json_array_size (admin_list (answer, key));
}

static void s_print_list (const json_t *answer)
{
    static const ctl_column_t columns[] = {{"gtrid", "gtrid"},
                                           {"client", "client"},
                                           {"age", "age_ms"},
                                           {"statements", "statements"},
                                           {"waits for", "waits"}};
    s_print_transactions (answer);
    printf ("%zu transactions are running\n", s_count (answer, "transactions"));
    if (s_count (answer, "open") > 0) {
        putchar ('\n');
        s_add_labels (admin_list (answer, "open"));
        ctl_print_list (admin_list (answer, "open"), columns, sizeof columns / sizeof *columns);
    }
    printf ("%zu transactions are open: their commit was not requested yet, and they hold locks\n",
            s_count (answer, "open"));
    size_t index;
    json_t *agent;
    json_array_foreach (admin_list (answer, "silent"), index, agent)
    {
        printf ("%s does not answer%s: its open transactions are not listed\n", admin_text (agent, "agent"),
                cluster_key_hint (admin_text (agent, "endpoint")));
    }
}

ctl_status_t ctl_list (const ctl_options_t *options, int n, char **words)
{
    (void) n, (void) words;
    json_t *answer, *request = json_pack ("{s:s}", "command", "list");
    ctl_status_t status = ctl_ask (options, request, &answer);
    json_decref (request);
    if (status != CTL_OK)
        return status;
    errinfo_t error;
    cluster_t cluster = ctl_cluster (options);
    status = ctl_told (cluster_add_open (&cluster, answer, &error), &error);
    if (status == CTL_OK && options->json)
        ctl_print_json (answer);
    else if (status == CTL_OK)
        s_print_list (answer);
    json_decref (answer);
    return status;
}

/* Removes the transactions that are younger than older_ms, because they are not in doubt yet. */
static void s_leave_out_young (json_t *answer, uint32_t older_ms)
{
    json_t *transactions = json_object_get (answer, "transactions");
    for (size_t i = json_array_size (transactions); i-- > 0;)
        if (admin_int (json_array_get (transactions, i), "age_ms") < older_ms)
            json_array_remove (transactions, i);
}

ctl_status_t ctl_in_doubt (const ctl_options_t *options, int n, char **words)
{
    (void) n, (void) words;
    json_t *answer, *request = json_pack ("{s:s}", "command", "in-doubt");
    ctl_status_t status = ctl_ask (options, request, &answer);
    json_decref (request);
    if (status != CTL_OK)
        return status;
    s_leave_out_young (answer, options->older_ms);
    errinfo_t error;
    cluster_t cluster = ctl_cluster (options);
    int rc = cluster_add_branches (&cluster, CLUSTER_IN_DOUBT, NULL, options->older_ms, answer, &error);
    status = ctl_told (rc, &error);
    if (status != CTL_OK) {
        json_decref (answer);
        return status;
    }
    size_t transactions = s_count (answer, "transactions");
    size_t found = transactions + s_count (answer, "branches") + s_count (answer, "silent") +
                   s_count (answer, "unserved") + s_count (answer, "rejected") + s_count (answer, "foreign");
    if (options->json)
        ctl_print_json (answer);
    else if (found == 0)
        puts ("nothing is in doubt");
    else {
        if (transactions > 0)
            s_print_transactions (answer);
        ctl_print_branches (answer);
    }
    /* Damage does not change the exit status, because scripts wait for the end of all branches by it. */
    if (!options->json && s_count (answer, "damage") > 0) {
        puts ("there is damage that nobody has acknowledged:");
        ctl_print_command (stdout, "txctl damage");
    }
    json_decref (answer);
    return found > 0 ? CTL_FOUND : CTL_OK;
}

/* For an undecided three-phase commit, prints how many members are needed to end it, and the connected
 * ones. */
static void s_print_terminators (const json_t *transaction)
{
    long long majority = admin_int (transaction, "majority");
    size_t index;
    json_t *branch;
    if (majority <= 0)
        return;
    printf ("\nany %lld of its members can end it; connected: the coordinator's group", majority);
    json_array_foreach (admin_list (transaction, "branches"), index, branch)
    {
        if (json_is_true (json_object_get (branch, "reachable")))
            printf (", %s", admin_text (branch, "rm"));
    }
    putchar ('\n');
}

ctl_status_t ctl_show (const ctl_options_t *options, int n, char **words)
{
    (void) n;
    json_t *answer;
    ctl_status_t status = ctl_look (options, "show", words[0], &answer);
    if (status == CTL_REFUSED && ctl_tell_branches (options, words[0]) > 0)
        return CTL_OK; /* the transaction is still open, or is known only to agents */
    if (status != CTL_OK)
        return status;
    const json_t *transaction = json_array_get (admin_list (answer, "transactions"), 0);
    if (!transaction) {
        fprintf (stderr,
                 "txctl: the coordinator does not know %s: its commit was not requested yet, or its outcome "
                 "is no longer kept\n",
                 words[0]);
        status = CTL_REFUSED;
    } else if (!options->json) {
        printf ("gtrid    %s\n", admin_text (transaction, "gtrid"));
        if (*admin_text (transaction, "label"))
            printf ("name     %s\n", admin_text (transaction, "label"));
        printf ("mode     %s\n", admin_text (transaction, "mode"));
        printf ("state    %s\n", admin_text (transaction, "state"));
        printf ("outcome  %s\n", admin_text (transaction, "outcome"));
        char age[DURATION_SIZE];
        printf ("age      %s\n\n", duration_format ((uint64_t) admin_int (transaction, "age_ms"), age));
        ctl_print_list (admin_list (transaction, "branches"), s_branch_columns, BRANCH_COLUMNS);
        s_print_terminators (transaction);
    }
    json_decref (answer);
    return status;
}

/* --- branches --------------------------------------------------------------------------- */

/* At all agents. */
static ctl_status_t s_branches (const ctl_options_t *options, json_t **answer)
{
    *answer = json_pack ("{s:b}", "ok", 1);
    errinfo_t error;
    cluster_t cluster = ctl_cluster (options);
    ctl_status_t status =
        ctl_told (cluster_add_branches (&cluster, CLUSTER_EVERY, NULL, 0, *answer, &error), &error);
    if (status != CTL_OK)
        json_decref (*answer);
    else if (options->json)
        ctl_print_json (*answer);
    return status;
}

ctl_status_t ctl_branches (const ctl_options_t *options, int n, char **words)
{
    (void) n, (void) words;
    static const ctl_column_t columns[] = {{"gtrid", "gtrid"},     {"rm", "rm"},
                                           {"token", "token"},     {"state", "state"},
                                           {"waits for", "waits"}, {"age", "age_ms"},
                                           {"session", "session"}, {"stmts", "statements"},
                                           {"vote", "vote"},       {"quarantined", "quarantined"},
                                           {"agent", "endpoint"}};
    int n_columns = sizeof columns / sizeof *columns - (options->agent ? 1 : 0);
    json_t *answer;
    ctl_status_t status =
        options->agent ? ctl_look (options, "branches", NULL, &answer) : s_branches (options, &answer);
    if (status != CTL_OK)
        return status;
    if (!options->json) {
        ctl_print_list (admin_list (answer, "branches"), columns, n_columns);
        printf ("%zu branches\n", s_count (answer, "branches"));
        ctl_print_agents (answer);
    }
    json_decref (answer);
    return CTL_OK;
}
