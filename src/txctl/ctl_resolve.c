/* ctl_resolve.c - resolve, accept-log, agent forget: the commands with which an operator makes a decision. */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/terminal.h"
#include "txctl/ctl.h"
#include "admin/admin.h"
#include "admin/endpoint.h"

void ctl_operator (char *text, size_t size)
{
    const char *user = getenv ("SUDO_USER");
    if (!user || !*user)
        user = getenv ("USER");
    char host[65] = "";
    if (gethostname (host, sizeof host - 1) != 0)
        strcpy (host, "?");
    if (user && *user)
        snprintf (text, size, "%.64s@%s", user, host);
    else
        snprintf (text, size, "uid %lu@%s", (unsigned long) getuid(), host);
}

bool ctl_confirm (const ctl_options_t *options, const char *question)
{
    if (options->yes)
        return true;
    if (!isatty (STDIN_FILENO)) {
        fprintf (stderr, "txctl: %s\ntxctl: standard input is not a terminal: use --yes to confirm\n",
                 question);
        return false;
    }
    char answer[16];
    const char *progress = tool_progress_stop();
    fprintf (stderr, "%s\nType \"yes\" to continue: ", question);
    bool agrees = fgets (answer, sizeof answer, stdin) && strcmp (answer, "yes\n") == 0;
    if (!agrees)
        fputs ("txctl: not confirmed, so nothing was changed\n", stderr);
    tool_progress_start (progress);
    return agrees;
}

ctl_status_t ctl_do (const ctl_options_t *options, json_t *request)
{
    json_t *answer;
    ctl_status_t status = ctl_ask (options, request, &answer);
    if (status != CTL_OK)
        return status;
    if (options->json)
        ctl_print_json (answer);
    else
        puts (*admin_text (answer, "text") ? admin_text (answer, "text") : "done");
    json_decref (answer);
    return CTL_OK;
}

/* Resolves a transaction at the coordinator, and then lists the branches that are still open: an agent that
 * was never asked for a vote learns of the Abort only at its next inquiry, up to ten seconds later.  If the
 * coordinator refuses, prints how to end the branches at the agents. */
static ctl_status_t s_resolve (const ctl_options_t *options, json_t *request)
{
    json_t *answer;
    ctl_status_t status = ctl_ask (options, request, &answer);
    if (status == CTL_REFUSED)
        ctl_tell_branches (options, admin_text (request, "gtrid"));
    if (status != CTL_OK)
        return status;
    errinfo_t error;
    cluster_t cluster = ctl_cluster (options);
    int rc = cluster_add_branches (&cluster, CLUSTER_OPEN, admin_text (request, "gtrid"), 0, answer, &error);
    status = ctl_told (rc, &error);
    if (options->json)
        ctl_print_json (answer);
    else {
        puts (admin_text (answer, "text"));
        ctl_print_branches (answer);
    }
    json_decref (answer);
    return status;
}

enum { DECISION_MS = 2000 }; /* how long to wait for a coordinator that may be gone */

/* The coordinator has decided differently.  If it cannot be asked, the operator is told so. */
static bool s_is_against (const ctl_options_t *options, const char *gtrid, const char *verdict)
{
    errinfo_t error;
    char *endpoints = tool_endpoint_choose (options->coordinator, &error);
    json_t *request = json_pack ("{s:s, s:s}", "command", "show", "gtrid", gtrid);
    json_t *answer = endpoints ? admin_ask (endpoints, request, DECISION_MS, &error) : NULL;
    const json_t *transaction = json_array_get (admin_list (answer, "transactions"), 0);
    const char *decision = admin_text (transaction, "decision");
    bool against = *decision && strcmp (decision, verdict) != 0;
    if (against)
        fprintf (
            stderr,
            "txctl: the coordinator has decided: %s. Its branches end in this way by themselves, when their "
            "agents and databases run.\n"
            "txctl: with %s, the databases would differ. To do it nevertheless, add --anyway\n",
            decision, verdict);
    if (!answer && error.code != TXC_ENOTA) /* else it knows of no decision */
        fprintf (stderr, "txctl: no coordinator could be asked whether it has decided differently: %s\n",
                 error.text);
    json_decref (answer);
    json_decref (request);
    free (endpoints);
    return against;
}

ctl_status_t ctl_resolve (const ctl_options_t *options, int n, char **words)
{
    (void) n;
    const char *gtrid = words[0], *verdict = words[1];
    if (strcmp (verdict, "commit") != 0 && strcmp (verdict, "rollback") != 0) {
        fprintf (stderr, "txctl: the verdict must be commit or rollback, not %s\n", verdict);
        return CTL_USAGE;
    }
    if (options->agent && strcmp (verdict, "commit") == 0 && (!options->rm || !options->token)) {
        fprintf (
            stderr,
            "txctl: to commit a branch at an agent, name it by --rm and --token; \"branches\" lists them\n");
        return CTL_USAGE;
    }
    char question[512], who[160];
    snprintf (question, sizeof question,
              "This ends %s by hand: %s. It is recorded as a heuristic decision. If the coordinator\n"
              "has decided differently, the transaction ends with a mixed outcome. First see \"show\": the "
              "outcome may be recorded.",
              gtrid, verdict);
    if (!ctl_confirm (options, question))
        return CTL_USAGE;
    if (!options->anyway && s_is_against (options, gtrid, verdict))
        /* The coordinator has made another decision while the operator was being asked. */
        return CTL_REFUSED;
    ctl_operator (who, sizeof who);
    json_t *request =
        json_pack ("{s:s, s:s, s:s, s:s, s:s*, s:s*}", "command", "resolve", "gtrid", gtrid, "verdict",
                   verdict, "operator", who, "rm", options->rm, "token", options->token);
    ctl_status_t status = options->agent ? ctl_do (options, request) : s_resolve (options, request);
    json_decref (request);
    return status;
}

ctl_status_t ctl_agent (const ctl_options_t *options, int n, char **words)
{
    (void) n;
    if (!ctl_confirm (
            options,
            "The coordinator will no longer wait for this agent, nor for databases that only this agent\n"
            "has served. If the log was restored from an older copy, and only such a database shows a\n"
            "commit, the other databases roll the transaction back."))
        return CTL_USAGE;
    json_t *request = json_pack ("{s:s, s:s}", "command", "agent-forget", "agent", words[1]);
    ctl_status_t status = ctl_do (options, request);
    json_decref (request);
    return status;
}

ctl_status_t ctl_accept_log (const ctl_options_t *options, int n, char **words)
{
    (void) n, (void) words;
    if (!ctl_confirm (
            options,
            "A database shows commits that the coordinator's log lacks, for example after the log was\n"
            "restored from a backup. If a newer log still exists, put it back instead. If you accept this\n"
            "log, all sessions are closed, and you must end their prepared branches by hand."))
        return CTL_USAGE;
    char who[160];
    ctl_operator (who, sizeof who);
    json_t *request = json_pack ("{s:s, s:s}", "command", "accept-log", "operator", who);
    ctl_status_t status = ctl_do (options, request);
    json_decref (request);
    return status;
}
