/* SPDX-License-Identifier: Apache-2.0 */
/*
 * daemons.c - starts the coordinator, the agent and txgate, and checks them.
 */
#include "config.h"

#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <txcoord/txc_rm.h>

#include "os/program.h"
#include "os/system.h"
#include "admin/doctor.h"
#include "txcoord-dev/dev.h"

enum {
    USUAL_PORT = 7480,
    PORT_TRIES = 5,
    ASK_MS = 5000,
    PROGRESS_MS = 2000, /* after this time, the user is told what the start waits for */
    LOCKED_MS = 5000,   /* a database has noticed the end of the last start's agent within this time */
    ERROR_MS = 30000    /* an error that lasts so long ends the start */
};

/* --- finding the programs ------------------------------------------------------------------- */

static const char *s_debian_package (const char *program)
{
    if (strcmp (program, "txagent") == 0)
        return "txcoord-agent";
    if (strcmp (program, "txctl") == 0)
        return "txcoord-tools";
    return program;
}

/* Returns the path of a program, or fails if it is missing. */
static const char *s_program (const char *name)
{
    const char *path = text_keep (program_find (name));
    if (!path)
        dev_fail (DEV_FAILED, "the program %s is missing: install it beside txcoord (Debian: %s)", name,
                  s_debian_package (name));
    return path;
}

void daemons_find (instance_t *self)
{
    s_program ("txcoord");
    s_program ("txagent");
    s_program ("txctl");

    /* In a build tree, the plugins are not installed, and lie in libtool's directories. */
    const char *build = text_keep (program_neighbour ("../../plugins"));
    if (build && text_keep (program_neighbour ("../../config.status")))
        self->plugins = text_of ("%s/pgsql/.libs:%s/mysql/.libs", build, build);
}

/* --- starting ------------------------------------------------------------------------------- */

static const char *s_log (const instance_t *self, const char *name)
{
    return text_of ("%s/%s.log", self->shown, name);
}

static void s_start (const instance_t *self, const char *name)
{
    const char *argv[] = {s_program (name), "--config", directory_path (self, text_of ("%s.cfg", name)),
                          NULL};
    if (!children_start (name, s_log (self, name), argv))
        children_fail_start();
}

/* Returns a port that is free now, or 0. */
static unsigned s_free_port (void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl (INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    int fd = socket (AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool is_bound = bind (fd, (struct sockaddr *) &address, size) == 0 &&
                    getsockname (fd, (struct sockaddr *) &address, &size) == 0;
    close (fd);
    return is_bound ? ntohs (address.sin_port) : 0;
}

/* txgate ends if its port is in use.  Another process can also take a free port before txgate does. */
static void s_start_gateway (instance_t *self)
{
    const char *program = text_keep (program_find ("txgate"));
    if (!program)
        return;

    const char *token_file = directory_forget_console (self);
    for (int i = 0; i < PORT_TRIES; i++) {
        self->port = i == 0 && !self->is_temporary ? USUAL_PORT : s_free_port();
        const char *argv[] = {program,
                              text_of ("--listen=127.0.0.1:%u", self->port),
                              text_of ("--coordinator=%s", self->endpoint),
                              text_of ("--keyring=%s", directory_path (self, "keyring")),
                              text_of ("--token-file=%s", token_file),
                              NULL};
        if (children_start ("txgate", s_log (self, "txgate"), argv)) {
            directory_keep_console (self);
            return;
        }
    }
    children_fail_start();
}

/* --- waiting for the databases -------------------------------------------------------------- */

/* What the daemons say about a database.  All is zero while they are still starting. */
typedef struct progress {
    bool is_served; /* the coordinator lets applications use the database */
    bool needs_consent, is_held, is_locked_out;
    char error[TEXT_MAX + 1];
} progress_t;

/* Ends the start if the agent refuses the database because of a finding.  The refusal begins with the text of
 * that finding, which it can have shortened.  txcoord dev writes the agent's configuration itself, so the way
 * past the finding is an option here. */
static void s_refuse_unsafe_setting (const survey_rm_t *rm)
{
    enum { COMPARED_MAX = 40 };
    for (size_t i = 0; rm->agent_view && i < rm->agent_view->warnings.n; i++) {
        const status_finding_t *finding = &rm->agent_view->warnings.items[i];
        bool is_cause = strncmp (rm->entry.error, finding->text, strnlen (finding->text, COMPARED_MAX)) == 0;
        if (finding->result == RESULT_FAILED && is_cause && !rm->entry.up)
            dev_fail (
                DEV_FAILED,
                "%s: %s\n  consequence: %s\n  remedy: %s\n"
                "If this risk does not matter, add --accept %s, or put that name into TXCOORD_DEV_ACCEPT.",
                rm->entry.rm, text_for_terminal (finding->text), text_for_terminal (finding->consequence),
                text_for_terminal (finding->remedy), finding->check);
    }
}

static progress_t s_ask_progress (const instance_t *self, const database_t *database)
{
    errinfo_t error;
    region_t region = {0};
    const cluster_t cluster = {.endpoints = self->endpoint, .timeout_ms = ASK_MS, .region = &region};
    survey_t *survey = survey_new (&cluster, &error);
    if (survey)
        survey_ask_agents (survey, &cluster, SURVEY_ALL, ASK_MS);

    progress_t progress = {0};
    const survey_rm_t *rm = survey ? survey_find_rm (survey, database->name) : NULL;
    if (rm && *rm->entry.endpoint) {
        s_refuse_unsafe_setting (rm);
        progress.is_served = rm->entry.up && rm->entry.rm_state == RM_STATE_ACCEPTED;
        progress.needs_consent = rm->entry.needs_consent;
        progress.is_held = rm->entry.hold != nullptr;
        progress.is_locked_out = rm->agent_view && rm->agent_view->locked_out;
        snprintf (progress.error, sizeof progress.error, "%s", rm->entry.error);
    }
    region_clear (&region);
    return progress;
}

/* Sends a command to the coordinator, and takes ownership of the request.  Returns true if it has
 * succeeded. */
static bool s_command (const instance_t *self, json_t *request)
{
    errinfo_t error;
    region_t region = {0};
    bool is_done =
        admin_ask (self->endpoint, request, answer_change_fields(), ASK_MS, &region, &error) != NULL;
    region_clear (&region);
    return is_done;
}

/* For an agent that runs, agent-forget releases only the databases that it no longer has. */
static void s_release_forgotten (const instance_t *self)
{
    errinfo_t error;
    region_t region = {0};
    const cluster_t cluster = {.endpoints = self->endpoint, .timeout_ms = ASK_MS, .region = &region};
    const survey_t *survey = survey_new (&cluster, &error);

    if (survey && survey->rms.n > self->n_databases)
        s_command (self, json_pack ("{s:s, s:s}", "command", "agent-forget", "agent", AGENT_NAME));
    region_clear (&region);
}

/* A developer often drops a database, and creates or restores it again.  The URL that was given for it is the
 * consent. */
static void s_accept_database (const instance_t *self, const database_t *database, bool is_held)
{
    json_t *request = json_pack ("{s:s, s:s, s:s, s:s}", "command", "accept-database", "rm", database->name,
                                 "agent", AGENT_NAME, "operator", "txcoord dev");
    if (!s_command (self, request))
        return;
    if (is_held)
        dev_say ("%s is an older copy, and lacks commits: see txctl lost %s", database->name, database->name);
    else
        dev_say ("%s is a new database, and replaces the one of the last start", database->name);
}

/* Debian's PostgreSQL lets only system users log in on its Unix socket, so waiting would not help. */
static void s_refuse_peer_authentication (const instance_t *self, const database_t *database, const char *why)
{
    if (strstr (why, "Peer authentication failed"))
        dev_fail (
            DEV_FAILED,
            "%s: PostgreSQL accepts no passwords on its Unix socket.\n"
            "Write this line at the top of pg_hba.conf, reload PostgreSQL, and start txcoord dev again:\n"
            "  local all %s,%s scram-sha-256\n"
            "Or forget this address, and give a URL with a password and the host 127.0.0.1:\n"
            "  rm %s",
            database->name, database->accounts[TXC_RM_WORK], database->accounts[TXC_RM_RECOVERY],
            text_for_shell (text_of ("%s/databases/%s.json", self->shown, database->name)));
}

/* The agent must not stay as a standby: it would take the database when the other cluster's agent
 * restarts. */
[[noreturn]] static void s_refuse_standby (const instance_t *self, const database_t *database)
{
    dev_fail (DEV_FAILED,
              "another agent serves %s under the name %s.\n"
              "If it belongs to another txcoord dev, stop that one. To run beside it, choose another name "
              "(NAME=URL), and first:\n"
              "  rm %s\n"
              "If the last start has lost its network, try again in ten seconds.",
              database_describe (database), database->name,
              text_for_shell (text_of ("%s/databases/%s.json", self->shown, database->name)));
}

/* Waits until the agent serves a database.  A database of an earlier start may be gone for good, so its
 * errors do not stop the start. */
static void s_await (const instance_t *self, const database_t *database)
{
    uint64_t began_ms = clock_ms();
    uint64_t fine_ms = began_ms; /* the last time when the agent had no error to report */
    bool has_told = false;
    for (;;) {
        progress_t progress = s_ask_progress (self, database);
        if (progress.is_served)
            return;

        const char *why = progress.error;
        uint64_t now_ms = clock_ms();
        if (!*why)
            fine_ms = now_ms;

        s_refuse_peer_authentication (self, database, why);
        if (database->url && progress.needs_consent)
            s_accept_database (self, database, progress.is_held);
        if (progress.is_locked_out && now_ms - fine_ms > LOCKED_MS)
            s_refuse_standby (self, database);

        if (!database->url && !progress.is_locked_out && now_ms - fine_ms > PROGRESS_MS)
            return;
        if (now_ms - fine_ms > ERROR_MS)
            dev_fail (DEV_FAILED, "the agent cannot serve %s: %s", database->name, text_for_terminal (why));

        if (!has_told && now_ms - began_ms > PROGRESS_MS) {
            dev_say ("waiting for %s: %s", database->name,
                     *why ? text_for_terminal (why) : text_of ("see %s", s_log (self, "txagent")));
            has_told = true;
        }

        children_watch();
    }
}

/* The daemons stop in the opposite order.  So the agent still runs while the coordinator finishes its
 * transactions. */
void daemons_start (instance_t *self)
{
    children_begin (self->daemons_fd, self->ready_socket);
    s_start (self, "txagent");
    s_start (self, "txcoord");
    s_start_gateway (self);
    for (size_t i = 0; i < self->n_databases; i++)
        s_await (self, &self->databases[i]);
    s_release_forgotten (self);
}

/* --- txctl doctor --------------------------------------------------------------------------- */

/* Prints the warnings and the failed checks.  Returns false if a check has failed. */
static bool s_print_problems (health_finding_list_t checks)
{
    size_t n_problems = 0;
    bool has_failed = false;
    for (size_t i = 0; i < checks.n; i++) {
        const health_finding_t *check = &checks.items[i];
        if (check->result != RESULT_WARNING && check->result != RESULT_FAILED)
            continue;

        if (check->result == RESULT_FAILED)
            has_failed = true;
        if (n_problems++ == 0)
            putchar ('\n');
        printf ("%s: %s: %s\n", status_result_names[check->result], text_for_terminal (check->subject),
                text_for_terminal (check->text));
        printf ("  consequence: %s\n  remedy: %s\n", text_for_terminal (check->consequence),
                text_for_terminal (check->remedy));
    }

    if (n_problems == 0)
        puts ("\ntxctl doctor has found no problem.");
    return !has_failed;
}

bool daemons_examine (const instance_t *self)
{
    const char *argv[] = {s_program ("txctl"), "--coordinator", self->endpoint, "--json", "doctor", NULL};
    region_t region = {0};
    const json_t *json = region_keep_json (&region, children_ask (argv));

    errinfo_t error;
    const doctor_report_t *report = admin_read (json, doctor_report_fields(), &region, &error);
    if (!report)
        dev_say ("txctl doctor could not check the databases");

    bool has_passed = !report || s_print_problems (report->checks);
    region_clear (&region);
    return has_passed;
}
