/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_consent.c - the commands with which an operator accepts a loss or a change, and the list of damage. */
#include "config.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/output.h"
#include "cli/terminal.h"
#include "os/system.h"
#include "txctl/ctl.h"

const char *ctl_operator (void)
{
    static char text[160];
    const char *user = getenv ("SUDO_USER");
    if (!user || !*user)
        user = getenv ("USER");
    char host[65] = "";
    if (gethostname (host, sizeof host - 1) != 0)
        strcpy (host, "?");
    if (user && *user)
        snprintf (text, sizeof text, "%.64s@%s", user, host);
    else
        snprintf (text, sizeof text, "uid %lu@%s", (unsigned long) getuid(), host);
    return text;
}

bool ctl_confirm (const ctl_options_t *options, const char *question)
{
    if (options->yes)
        return true;
    if (!isatty (STDIN_FILENO)) {
        tool_print (stderr, "txctl: %s\ntxctl: standard input is not a terminal: use --yes to confirm\n",
                    question);
        return false;
    }

    char answer[16];
    const char *progress = tool_progress_stop();
    tool_print (stderr, "%s\nType \"yes\" to continue: ", question);
    bool agrees = fgets (answer, sizeof answer, stdin) && strcmp (answer, "yes\n") == 0;
    if (!agrees)
        fputs ("txctl: not confirmed, so nothing was changed\n", stderr);
    tool_progress_start (progress);
    return agrees;
}

int ctl_change (const ctl_options_t *options, json_t *request, errinfo_t *error)
{
    const answer_change_t *change = admin_ask (options->endpoints, request, answer_change_fields(),
                                               options->timeout_ms, options->region, error);
    if (!change)
        return error->code;

    if (options->json)
        ctl_print_struct (answer_change_fields(), change);
    else
        tool_print (stdout, "%s\n", change->text);
    return TXC_OK;
}

ctl_status_t ctl_do (const ctl_options_t *options, json_t *request)
{
    errinfo_t error;
    return ctl_told (ctl_change (options, request, &error), &error);
}

ctl_status_t ctl_agent (const ctl_options_t *options)
{
    if (!ctl_confirm (
            options,
            "The coordinator will no longer wait for this agent, nor for databases that only this agent "
            "has served. If the log was restored from an older copy, and only such a database shows a "
            "commit, the other databases roll the transaction back."))
        return CTL_USAGE;
    json_t *request = json_pack ("{s:s, s:s}", "command", "agent-forget", "agent", options->words[1]);
    return ctl_do (options, request);
}

ctl_status_t ctl_accept_log (const ctl_options_t *options)
{
    if (!ctl_confirm (
            options,
            "A database shows commits that the coordinator's log lacks, for example after the log was "
            "restored from a backup. If a newer log still exists, put it back instead. If you accept this "
            "log, all sessions are closed, and txctl in-doubt says how to end their prepared branches."))
        return CTL_USAGE;

    json_t *request = json_pack ("{s:s, s:s}", "command", "accept-log", "operator", ctl_operator());
    return ctl_do (options, request);
}

/* Repeats the request until the named agent holds the lock in its database.  Agents that are not chosen take
 * turns at it.  Another holder cannot stand in, because it may have reached a copy with the same identity. */
static ctl_status_t s_do_in_turn (const ctl_options_t *options, json_t *request)
{
    enum { WAIT_MS = 120000, PAUSE_MS = 200 };
    uint64_t until_ms = clock_ms() + (options->request_ms ? options->request_ms : WAIT_MS);
    for (;;) {
        errinfo_t error;
        int rc = ctl_change (options, json_incref (request), &error);
        if (rc != TXC_ELOCKED || clock_ms() >= until_ms)
            return ctl_told (rc, &error);
        poll (NULL, 0, PAUSE_MS);
    }
}

/* True if the agent has stored the consent, or if the database has a problem that consent does not solve. */
static bool s_has_taken_consent (const status_directory_t *directory, const char *name, const char *agent)
{
    for (size_t i = 0; i < directory->rms.n; i++) {
        const status_rm_t *rm = &directory->rms.items[i];
        if (strcmp (rm->rm, name) == 0 && strcmp (rm->agent, agent) == 0)
            return rm->up || (*rm->error && !rm->needs_consent);
    }
    return false;
}

/* The consent is for the agent's present lock.  It outlasts that lock only when the database has it. */
static ctl_status_t s_await_consent (const ctl_options_t *options, const char *name, const char *agent)
{
    enum { WAIT_MS = 30000, PAUSE_MS = 50 };
    uint64_t until_ms = clock_ms() + (options->request_ms ? options->request_ms : WAIT_MS);
    do {
        ctl_status_t status;
        const status_directory_t *directory = ctl_ask_directory (options, &status);
        if (!directory || s_has_taken_consent (directory, name, agent))
            return status;
        poll (nullptr, 0, PAUSE_MS);
    } while (clock_ms() < until_ms);
    return ctl_fail (CTL_REFUSED, "%s is not served yet: txctl status tells whether to repeat this command",
                     name);
}

ctl_status_t ctl_accept_database (const ctl_options_t *options)
{
    char question[512];
    snprintf (question, sizeof question,
              "From now on, all work for %.31s goes to the database that agent %.31s has reached.\n"
              "New transactions will not see the commits that it lacks, and branches that are prepared in\n"
              "another copy stay prepared.",
              options->words[0], options->words[1]);
    if (!ctl_confirm (options, question))
        return CTL_USAGE;

    json_t *request = json_pack ("{s:s, s:s, s:s, s:s}", "command", "accept-database", "rm",
                                 options->words[0], "agent", options->words[1], "operator", ctl_operator());
    ctl_status_t status = s_do_in_turn (options, request);
    json_decref (request);
    return status == CTL_OK ? s_await_consent (options, options->words[0], options->words[1]) : status;
}

/* --- damage ----------------------------------------------------------------------- */

static void s_print_damage (status_damage_list_t list)
{
    if (list.n == 0) {
        puts ("no damage is open");
        return;
    }

    uint64_t highest = 0;
    for (size_t i = 0; i < list.n; i++) {
        tool_print (stdout, "%8" PRIu64 "  %s\n", list.items[i].number, list.items[i].text);
        if (list.items[i].number > highest)
            highest = list.items[i].number;
    }

    puts ("txctl show GTRID tells how each branch has ended; doc/operations/troubleshooting.md describes the "
          "repair");
    puts ("txctl lost can list the same transactions, so repair each of them only once");
    puts ("when the databases are compared and repaired:");
    ctl_print_command (stdout, "txctl acknowledge %" PRIu64, highest);
}

ctl_status_t ctl_damage (const ctl_options_t *options)
{
    ctl_status_t status;
    const status_directory_t *directory = ctl_ask_directory (options, &status);
    if (!directory)
        return status;

    status_damage_list_t damage = directory->damage;
    if (options->json) {
        json_t *json = json_pack ("{s:b, s:o}", "ok", 1, "damage",
                                  fields_write_list (status_damage_fields(), damage.items, damage.n));
        ctl_print_json (json);
        json_decref (json);
    } else
        s_print_damage (damage);
    return damage.n > 0 ? CTL_FOUND : CTL_OK;
}

ctl_status_t ctl_acknowledge (const ctl_options_t *options)
{
    char *end;
    long long number = strtoll (options->words[0], &end, 10);
    if (*end || number <= 0)
        return ctl_fail (CTL_USAGE, "%s is not a number of txctl damage", options->words[0]);

    if (!ctl_confirm (options,
                      "The damage up to this number will no longer be shown. Nothing is repaired by that."))
        return CTL_USAGE;

    json_t *request = json_pack ("{s:s, s:I, s:s}", "command", "acknowledge", "number", (json_int_t) number,
                                 "operator", ctl_operator());
    return ctl_do (options, request);
}
