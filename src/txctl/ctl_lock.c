/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_lock.c - lock list, lock break: the named locks of the coordinator. */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/duration.h"
#include "base/quote.h"
#include "cli/output.h"
#include "txctl/ctl.h"

/* Counts the requests that wait behind the acquisition with this index, in the queue of the same lock. */
static size_t s_count_waiters (answer_acquisition_list_t acquisitions, size_t index)
{
    const char *lock = acquisitions.items[index].lock;
    size_t n = 0;
    for (size_t i = index + 1; i < acquisitions.n && strcmp (acquisitions.items[i].lock, lock) == 0; i++)
        if (acquisitions.items[i].state == ACQUISITION_WAITS)
            n++;
    return n;
}

static void s_print_transaction (const answer_transaction_t *transaction)
{
    char age[DURATION_SIZE];
    tool_print (stdout, "    %-14s%s, %s, %s old\n", "the oldest:", transaction->gtrid, transaction->state,
                duration_format (transaction->age_ms, age));

    for (size_t i = 0; i < transaction->branches.n; i++) {
        const answer_tx_branch_t *branch = &transaction->branches.items[i];
        if (*branch->waits)
            tool_print (stdout, "    %-14s%s: %s\n", "it waits for:", branch->rm, branch->waits);
    }
}

void ctl_print_obstructed (answer_acquisition_list_t acquisitions)
{
    for (size_t i = 0; i < acquisitions.n; i++) {
        const answer_acquisition_t *acquisition = &acquisitions.items[i];
        if (acquisition->state != ACQUISITION_RELEASED)
            continue;

        tool_print (stdout,
                    "\nlock %s is released, but waits for the end of %" PRIu64
                    " guarded transactions; %zu requests wait for it\n",
                    acquisition->lock, acquisition->transactions, s_count_waiters (acquisitions, i));
        if (acquisition->oldest)
            s_print_transaction (acquisition->oldest);
        tool_print (stdout,
                    "    %-14slet them end (txctl in-doubt); the last resort is txctl lock break %s\n",
                    "remedy:", QUOTE (SHELL, acquisition->lock));
    }
}

static void s_print_table (answer_acquisition_list_t acquisitions)
{
    tool_table_t *table = ctl_table_new ("lock", "state", "mode", "sequencer", "session", "client", NULL);
    for (size_t i = 0; i < acquisitions.n; i++) {
        const answer_acquisition_t *acquisition = &acquisitions.items[i];
        tool_table_add (table, acquisition->lock);
        tool_table_add (table, answer_lock_state_names[acquisition->state]);
        tool_table_add (table, acquisition->mode);
        if (acquisition->sequencer)
            ctl_table_add_count (table, *acquisition->sequencer);
        else
            tool_table_add (table, "");
        tool_table_add (table, acquisition->session);
        tool_table_add (table, acquisition->client);
    }
    ctl_table_print (&table);
}

static ctl_status_t s_list (const ctl_options_t *options)
{
    ctl_status_t status;
    const answer_locks_t *answer =
        ctl_ask (options, admin_request ("lock-list"), answer_locks_fields(), &status);
    if (!answer)
        return status;
    if (options->json) {
        ctl_print_struct (answer_locks_fields(), answer);
        return CTL_OK;
    }

    s_print_table (answer->acquisitions);
    tool_print (stdout, "%zu acquisitions%s\n", answer->acquisitions.n,
                answer->truncated ? "; there are more, which are not listed" : "");
    ctl_print_obstructed (answer->acquisitions);
    return CTL_OK;
}

static ctl_status_t s_break (const ctl_options_t *options, const char *name)
{
    errinfo_t error;
    if (!ctl_confirm (options,
                      "The lock will pass on, although committed transactions of its former holder have not "
                      "ended in all databases. The next holder can read old rows there, and act on them."))
        return CTL_USAGE;

    json_t *request =
        json_pack ("{s:s, s:s, s:s}", "command", "lock-break", "lock", name, "operator", ctl_operator());
    ctl_status_t status = ctl_told (ctl_change (options, request, &error), &error);
    if (status == CTL_OK)
        return CTL_OK;

    if (error.code == TXC_ECONN || error.code == TXC_ENOTLEADER || error.code == TXC_ENOTREADY)
        fputs ("txctl: the lock may have been broken, or may yet be: see txctl lock list\n", stderr);
    return status;
}

ctl_status_t ctl_lock (const ctl_options_t *options)
{
    if (strcmp (options->words[0], "list") == 0)
        return s_list (options);
    if (strcmp (options->words[0], "break") == 0)
        return s_break (options, options->words[1]);
    return ctl_lock_run (options, options->words[1], options->words + 2);
}
