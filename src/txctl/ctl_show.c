/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_show.c - list, show, in-doubt, branches. */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "admin/lookup.h"
#include "base/duration.h"
#include "txctl/ctl.h"
#include "cli/output.h"
#include "cli/table.h"

/* --- transactions ------------------------------------------------------------------- */

/* Adds a cell with the application's process, and with the transaction's label unless that is NULL or
 * empty. */
static void s_add_client (tool_table_t *table, const char *client, const char *label)
{
    if (label && *label)
        tool_table_addf (table, "%s (%s)", client, label);
    else
        tool_table_add (table, client);
}

/* Lists each waiting branch of the transaction with the reason. */
static const char *s_waits (const answer_transaction_t *transaction, region_t *region)
{
    const char *text = "";
    for (size_t i = 0; i < transaction->branches.n; i++) {
        const answer_tx_branch_t *branch = &transaction->branches.items[i];
        if (*branch->waits)
            text = region_printf (region, "%s%s%s: %s", text, *text ? "; " : "", branch->rm, branch->waits);
    }
    return text;
}

static void s_print_transactions (answer_transaction_list_t transactions, region_t *region)
{
    tool_table_t *table = ctl_table_new ("gtrid", "state", "outcome", "age", "client", "waits for", NULL);
    for (size_t i = 0; i < transactions.n; i++) {
        const answer_transaction_t *transaction = &transactions.items[i];
        tool_table_add (table, transaction->gtrid);
        tool_table_add (table, transaction->state);
        tool_table_add (table, answer_outcome_names[transaction->outcome]);
        ctl_table_add_duration (table, transaction->age_ms);
        s_add_client (table, transaction->client, transaction->label);
        tool_table_add (table, s_waits (transaction, region));
    }
    ctl_table_print (&table);
}

/* --- list ------------------------------------------------------------------------------- */

static void s_print_open (cluster_open_transaction_list_t open)
{
    tool_table_t *table = ctl_table_new ("gtrid", "client", "age", "statements", "waits for", NULL);
    for (size_t i = 0; i < open.n; i++) {
        const cluster_open_transaction_t *transaction = &open.items[i];
        tool_table_add (table, transaction->gtrid);
        s_add_client (table, transaction->client, transaction->label);
        ctl_table_add_duration (table, transaction->age_ms);
        ctl_table_add_count (table, transaction->statements);
        tool_table_add (table, transaction->waits);
    }
    ctl_table_print (&table);
}

static void s_print_list (const answer_running_t *running, const cluster_open_t *open, region_t *region)
{
    s_print_transactions (running->transactions, region);
    printf ("%zu transactions are running\n", running->transactions.n);

    if (open->open.n > 0) {
        putchar ('\n');
        s_print_open (open->open);
    }
    printf ("%zu transactions are open: their commit was not requested yet, and they hold locks\n",
            open->open.n);

    for (size_t i = 0; i < open->silent.n; i++) {
        const status_known_agent_t *agent = &open->silent.items[i];
        tool_print (stdout, "%s does not answer%s: its open transactions are not listed\n", agent->agent,
                    cluster_key_hint (agent->endpoint));
    }
}

ctl_status_t ctl_list (const ctl_options_t *options)
{
    ctl_status_t status;
    const answer_running_t *running =
        ctl_ask (options, admin_request ("list"), answer_running_fields(), &status);
    if (!running)
        return status;

    errinfo_t error;
    cluster_t cluster = ctl_cluster (options);
    const cluster_open_t *open = cluster_list_open (&cluster, &error);
    if (!open)
        return ctl_told (error.code, &error);

    if (options->json)
        ctl_print_structs (answer_running_fields(), running, cluster_open_fields(), open);
    else
        s_print_list (running, open, options->region);
    return CTL_OK;
}

/* --- in-doubt --------------------------------------------------------------------------- */

/* Removes the transactions that are younger than older_ms, because they are not in doubt yet. */
static void s_leave_out_young (answer_transaction_list_t *transactions, uint32_t older_ms)
{
    size_t n_kept = 0;
    for (size_t i = 0; i < transactions->n; i++)
        if (transactions->items[i].age_ms >= older_ms)
            transactions->items[n_kept++] = transactions->items[i];
    transactions->n = n_kept;
}

static void s_print_in_doubt (const answer_in_doubt_t *leader, const cluster_branches_t *found,
                              region_t *region)
{
    if (leader->waiting.transactions.n > 0)
        s_print_transactions (leader->waiting.transactions, region);
    ctl_print_branches (found);

    if (*leader->awaited_rms)
        tool_print (
            stdout,
            "branches from before the last start of the coordinator or change of leader wait until the "
            "log is accepted for %s\n",
            leader->awaited_rms);
}

ctl_status_t ctl_in_doubt (const ctl_options_t *options)
{
    ctl_status_t status;
    answer_in_doubt_t *leader =
        ctl_ask (options, admin_request ("in-doubt"), answer_in_doubt_fields(), &status);
    if (!leader)
        return status;
    s_leave_out_young (&leader->waiting.transactions, options->older_ms);

    errinfo_t error;
    cluster_t cluster = ctl_cluster (options);
    const cluster_branches_t *found =
        cluster_list_branches (&cluster, CLUSTER_IN_DOUBT, NULL, options->older_ms, &error);
    if (!found)
        return ctl_told (error.code, &error);

    /* Damage does not count here, because scripts use the exit status to wait for the end of all branches. */
    size_t n_found = leader->waiting.transactions.n + found->branches.n + found->foreign.n + found->silent.n +
                     found->unserved.n + found->rejected.n;
    if (options->json)
        ctl_print_structs (answer_in_doubt_fields(), leader, cluster_branches_fields(), found);
    else if (n_found == 0)
        puts ("nothing is in doubt");
    else
        s_print_in_doubt (leader, found, options->region);

    if (!options->json && found->damage.n > 0) {
        puts ("there is damage that nobody has acknowledged:");
        ctl_print_command (stdout, "txctl damage");
    }
    return n_found > 0 ? CTL_FOUND : CTL_OK;
}

/* --- show ------------------------------------------------------------------------------- */

/* For an undecided three-phase commit, prints how many participants can end it, and the connected ones. */
static void s_print_terminators (const answer_transaction_t *transaction)
{
    if (transaction->majority == 0)
        return;

    printf ("\nany %" PRIu64 " of its members can end it; connected: the coordinator's group",
            transaction->majority);
    for (size_t i = 0; i < transaction->branches.n; i++)
        if (transaction->branches.items[i].reachable)
            tool_print (stdout, ", %s", transaction->branches.items[i].rm);
    putchar ('\n');
}

static void s_print_transaction (const answer_transaction_t *transaction)
{
    char age[DURATION_SIZE];
    tool_print (stdout, "gtrid    %s\n", transaction->gtrid);
    if (*transaction->label)
        tool_print (stdout, "name     %s\n", transaction->label);
    tool_print (stdout, "mode     %s\n", transaction->mode);
    tool_print (stdout, "state    %s\n", transaction->state);
    printf ("outcome  %s\n", answer_outcome_names[transaction->outcome]);
    printf ("age      %s\n\n", duration_format (transaction->age_ms, age));

    tool_table_t *table = ctl_table_new ("rm", "token", "state", "waits for", "heuristic", NULL);
    for (size_t i = 0; i < transaction->branches.n; i++) {
        const answer_tx_branch_t *branch = &transaction->branches.items[i];
        tool_table_add (table, branch->rm);
        ctl_table_add_hex (table, branch->token);
        tool_table_add (table, branch->state);
        tool_table_add (table, branch->waits);
        tool_table_add (table, branch->heur);
    }
    ctl_table_print (&table);

    s_print_terminators (transaction);
}

/* The coordinator learns of a transaction only with its commit.  Until then, only agents know it. */
static bool s_show_if_open (cluster_t *cluster, const char *gtrid)
{
    errinfo_t error;
    const cluster_open_t *all = cluster_list_open (cluster, &error);
    for (size_t i = 0; all && i < all->open.n; i++) {
        if (strcmp (all->open.items[i].gtrid, gtrid) != 0)
            continue;
        puts ("This transaction is open: its commit was not requested yet.\n");
        s_print_open ((cluster_open_transaction_list_t){.items = &all->open.items[i], .n = 1});
        putchar ('\n');
        return true;
    }
    return false;
}

/* The coordinator has no record of the transaction, and no agent that answers has a branch of it. */
static ctl_status_t s_show_unknown (const ctl_options_t *options, const lookup_t *lookup)
{
    const char *verdict = lookup->verdict == LOOKUP_NOT_COMMITTED
                              ? "the transaction has not committed"
                              : "cannot tell whether the transaction has committed";
    ctl_status_t status =
        ctl_fail (CTL_REFUSED, "%s: %s [%s]", verdict, lookup->why, txc_code_name (TXC_ENOTA));
    ctl_tell_branches (options, options->words[0]); /* says what to do about silent agents */
    return status;
}

ctl_status_t ctl_show (const ctl_options_t *options)
{
    errinfo_t error;
    const char *gtrid = options->words[0];
    cluster_t cluster = ctl_cluster (options);
    const lookup_t *lookup = lookup_transaction (&cluster, gtrid, &error);
    if (!lookup)
        return ctl_told (error.code, &error);

    if (lookup->verdict == LOOKUP_AT_AGENTS) {
        if (!options->json && !s_show_if_open (&cluster, gtrid))
            puts ("The coordinator has no record of this transaction, but agents have branches of it.\n");
        return ctl_tell_branches (options, gtrid) ? CTL_OK : CTL_REFUSED;
    }
    if (lookup->verdict != LOOKUP_KNOWN)
        return s_show_unknown (options, lookup);

    if (options->json)
        ctl_print_struct (answer_show_fields(),
                          &(answer_show_t){.ok = true, .transactions = lookup->transactions});
    else
        s_print_transaction (&lookup->transactions.items[0]);
    return CTL_OK;
}

/* --- branches --------------------------------------------------------------------------- */

static void s_print_branches (const cluster_branches_t *found, bool with_agent)
{
    /* Without the agent, the list of headings ends earlier. */
    tool_table_t *table = ctl_table_new ("gtrid", "rm", "token", "state", "waits for", "age", "session",
                                         "stmts", "vote", "quarantined", with_agent ? "agent" : NULL, NULL);
    for (size_t i = 0; i < found->branches.n; i++) {
        const answer_branch_t *branch = &found->branches.items[i].branch;
        tool_table_add (table, branch->gtrid);
        tool_table_add (table, branch->rm);
        ctl_table_add_hex (table, branch->token);
        tool_table_add (table, branch->state);
        tool_table_add (table, branch->waits);
        ctl_table_add_duration (table, branch->age_ms);
        ctl_table_add_count (table, branch->session);
        ctl_table_add_count (table, branch->statements);
        tool_table_add (table, branch->vote);
        ctl_table_add_flag (table, branch->quarantined);
        if (with_agent)
            tool_table_add (table, found->branches.items[i].endpoint);
    }
    ctl_table_print (&table);

    printf ("%zu branches\n", found->branches.n);
    ctl_print_agents (found);
}

static ctl_status_t s_branches_of_one_agent (const ctl_options_t *options)
{
    ctl_status_t status;
    const answer_branches_t *answer =
        ctl_ask (options, admin_request ("branches"), answer_branches_fields(), &status);
    if (!answer)
        return status;
    if (options->json) {
        ctl_print_struct (answer_branches_fields(), answer);
        return CTL_OK;
    }

    region_t *region = options->region;
    cluster_branches_t found = {0};
    for (size_t i = 0; i < answer->branches.n; i++)
        cluster_branch_list_add (&found.branches, (cluster_branch_t){.branch = answer->branches.items[i]},
                                 region);
    for (size_t i = 0; i < answer->foreign.n; i++)
        cluster_stray_list_add (&found.foreign, (cluster_stray_t){.stray = answer->foreign.items[i]}, region);
    for (size_t i = 0; i < answer->unserved.n; i++)
        cluster_unserved_list_add (&found.unserved,
                                   (cluster_unserved_t){.database = answer->unserved.items[i], .agent = ""},
                                   region);

    s_print_branches (&found, false);
    return CTL_OK;
}

ctl_status_t ctl_branches (const ctl_options_t *options)
{
    if (options->agent)
        return s_branches_of_one_agent (options);

    errinfo_t error;
    cluster_t cluster = ctl_cluster (options);
    const cluster_branches_t *found = cluster_list_branches (&cluster, CLUSTER_EVERY, NULL, 0, &error);
    if (!found)
        return ctl_told (error.code, &error);

    if (options->json)
        ctl_print_structs (answer_success_fields(), &(answer_success_t){.ok = true},
                           cluster_branches_fields(), found);
    else
        s_print_branches (found, true);
    return CTL_OK;
}
