/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_verify.c - txctl verify [DIGEST]: waits until all daemons of a keyring run with it. */
#include "config.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "net/keyring.h"
#include "os/system.h"
#include "txctl/apply/layout.h"
#include "txctl/ctl.h"

enum { ASK_MS = 3000, PAUSE_MS = 500, WAIT_MS = 30000 };

typedef struct check {
    cluster_t cluster;
    const keyring_t *keyring;
    const survey_t *survey;
    region_t *region;
    ctl_verification_t found;
} check_t;

/* A principal has several keys, and a gateway reports to several replicas, so a problem can be found
 * twice. */
static void s_add (check_t *self, const char *subject, const char *text, const char *detail)
{
    const char *line = region_printf (self->region, "  %s: %s%s\n", subject, text, detail);
    if (!strstr (self->found.problems, line))
        self->found.problems = region_printf (self->region, "%s%s", self->found.problems, line);
}

static void s_check_files (check_t *self, const char *subject, uint64_t keyring, const char *error,
                           const char *needs_restart)
{
    if (keyring != keyring_digest (self->keyring))
        self->found.has_other_files = true;

    if (*error)
        s_add (self, subject, "its last reload has failed: ", error);
    else if (keyring != keyring_digest (self->keyring))
        s_add (self, subject, "it has not taken the files yet", "");
    else if (*needs_restart)
        s_add (self, subject, "it needs a restart for ", needs_restart);
}

/* Only a leader names programs.  Its answer is worthless if another replica may have led since. */
static void s_check_programs (check_t *self, const status_replica_t *replica)
{
    const status_replica_t *leader = self->survey->coordinator;
    if (leader && replica->promised.round > leader->epoch.round)
        s_add (self, "cluster", "the leader is changing", "");
    if (replica->programs_behind)
        s_add (self, "programs", "these may still use the agents' former keys: ", replica->programs_behind);
}

static void s_check_daemon (check_t *self, const principal_t *principal)
{
    bool is_replica = principal->role == ROLE_REPLICA;
    const char *subject = region_printf (self->region, "%s %s at %s", role_name (principal->role),
                                         principal->name, principal->endpoints);
    const survey_daemon_t *daemon =
        survey_find_daemon (is_replica ? self->survey->replicas : self->survey->agents, principal->name);
    if (!daemon) {
        s_add (self, subject, is_replica ? "it is not a member" : "it is not registered", "");
        return;
    }
    if (daemon->reply != REPLY_VALID) {
        s_add (self, subject, *daemon->error ? daemon->error : "it does not answer", "");
        return;
    }

    const status_replica_t *replica = daemon->replica;
    const status_agent_t *agent = daemon->agent;
    if (replica)
        s_check_files (self, subject, replica->keyring.digest, replica->reload_error, replica->needs_restart);
    else
        s_check_files (self, subject, agent->keyring.digest, agent->reload_error, agent->needs_restart);

    const char *not_ready = replica ? replica->not_ready : agent->not_ready;
    if (not_ready)
        s_add (self, subject, not_ready, "");

    if (replica)
        s_check_programs (self, replica);

    for (size_t i = 0; replica && i < replica->gateways.n; i++) {
        const status_gateway_t *gateway = &replica->gateways.items[i];
        s_check_files (self, region_printf (self->region, "txgate on %s", gateway->host), gateway->keyring,
                       gateway->reload_error, "");
    }
}

static void s_check_gateways (check_t *self, const principal_t *principal)
{
    const status_replica_t *leader = self->survey->coordinator;
    uint32_t n_heard = 0;
    for (size_t i = 0; leader && i < leader->gateways.n; i++)
        if (strcmp (leader->gateways.items[i].name, principal->name) == 0)
            n_heard++;
    if (n_heard < principal->gates)
        s_add (self, region_printf (self->region, "txgate of %s", principal->name),
               "the leader does not hear it", "");
}

static bool s_is_searched (const cluster_branches_t *found, const char *rm)
{
    for (size_t i = 0; i < found->unserved.n; i++)
        if (strcmp (found->unserved.items[i].database.rm, rm) == 0)
            return false;
    return found->silent.n == 0;
}

static bool s_has_branch (const cluster_branches_t *found, const char *rm)
{
    for (size_t i = 0; i < found->branches.n; i++)
        if (strcmp (found->branches.items[i].branch.rm, rm) == 0)
            return true;
    return false;
}

/* After the removal no agent would end a branch, so the agents search the database anew. */
static void s_check_retired (check_t *self, const status_rm_t *rm)
{
    errinfo_t error;
    cluster_t cluster = self->cluster;
    cluster.look_ms = cluster.timeout_ms;
    const cluster_branches_t *found = cluster_list_branches (&cluster, CLUSTER_EVERY, NULL, 0, &error);

    if (!found)
        s_add (self, rm->rm, error.text, "");
    else if (!s_is_searched (found, rm->rm))
        s_add (self, rm->rm, "it cannot be searched for branches", "");
    else if (s_has_branch (found, rm->rm) || rm->unswept > 0)
        s_add (self, rm->rm, "it still has branches or their markers: see txctl branches", "");
}

static void s_check_databases (check_t *self, const char *names)
{
    for (const char *name; (name = names_next (&names, self->region)) != NULL;) {
        const survey_rm_t *rm = survey_find_rm (self->survey, name);
        if (!rm || !rm->entry.up || rm->entry.rm_state == RM_STATE_CHECKING)
            s_add (self, name, rm ? rm->state : "not served yet", "");
    }
}

/* Finds the members and databases whose removal is not finished. */
static void s_check_leftovers (check_t *self)
{
    for (size_t i = 0; i < self->survey->replicas.n; i++) {
        const survey_daemon_t *member = &self->survey->replicas.items[i];
        const principal_t *principal = keyring_at (self->keyring, member->endpoint, 0);
        if (!principal || strcmp (principal->name, member->name) != 0)
            s_add (self, member->subject, "it is still a member, but the keyring lacks it", "");
    }

    for (size_t i = 0; i < self->survey->rms.n; i++) {
        const status_rm_t *rm = &self->survey->rms.items[i].entry;
        if (rm->retired && keyring_has_agent_for (self->keyring, rm->rm))
            s_check_retired (self, rm);
        else if (rm->retired)
            s_add (self, rm->rm, "the leader has not removed it yet", "");
    }
}

static void s_check_cluster (check_t *self)
{
    errinfo_t error;
    survey_t *survey = survey_new (&self->cluster, &error);
    if (!survey) {
        s_add (self, "cluster", error.text, "");
        return;
    }

    self->survey = survey;
    survey_ask_replicas (survey, self->cluster.timeout_ms);
    survey_ask_agents (survey, &self->cluster, SURVEY_ALL, self->cluster.timeout_ms);
    if (!survey_leader (survey))
        s_add (self, "cluster", "no leader answers", "");

    const principal_t *principal;
    for (size_t i = 0; (principal = keyring_nth (self->keyring, i)) != NULL; i++) {
        s_check_gateways (self, principal);
        if (principal->role != ROLE_REPLICA && principal->role != ROLE_AGENT)
            continue;
        s_check_daemon (self, principal);
        s_check_databases (self, principal->rms);
    }
    s_check_leftovers (self);
}

static ctl_verification_t s_ask_once (const ctl_options_t *options, const keyring_t *keyring,
                                      region_t *region)
{
    region_t answers = {0};
    uint32_t wait_ms = ctl_verify_wait_ms (options);
    check_t self = {.cluster = {.endpoints = options->endpoints,
                                .timeout_ms = wait_ms < ASK_MS ? wait_ms : ASK_MS,
                                .region = &answers},
                    .keyring = keyring,
                    .region = region,
                    .found.problems = ""};
    s_check_cluster (&self);
    region_clear (&answers);
    return self.found;
}

ctl_verification_t ctl_verify_wait (const ctl_options_t *options, const char *text, uint32_t wait_ms,
                                    region_t *region)
{
    errinfo_t error;
    keyring_t *keyring = keyring_of_text (text, strlen (text), "keyring", &error);
    if (!keyring)
        return (ctl_verification_t){.problems = region_printf (region, "  txctl: %s\n", error.text)};

    uint64_t until_ms = clock_ms() + wait_ms;
    ctl_verification_t found = s_ask_once (options, keyring, region);
    while (*found.problems && clock_ms() < until_ms) {
        poll (NULL, 0, PAUSE_MS);
        found = s_ask_once (options, keyring, region);
    }

    keyring_destroy (&keyring);
    return found;
}

uint32_t ctl_verify_wait_ms (const ctl_options_t *options)
{
    return options->request_ms ? options->request_ms : WAIT_MS;
}

bool ctl_verify_digest (const char *text, uint64_t *digest)
{
    *digest = strtoull (text, NULL, 16);
    if (strlen (text) != 16 || text[strspn (text, "0123456789abcdef")])
        return ctl_refuse ("a digest has 16 hexadecimal digits, as txctl apply prints them");
    return true;
}

/* The keyring must have this digest, unless that is 0.  The file is read anew each time, because in a pod the
 * new keyring can arrive during the wait. */
static const char *s_wait_with_file (const ctl_options_t *options, const char *file, uint64_t digest,
                                     region_t *region)
{
    for (uint64_t until_ms = clock_ms() + ctl_verify_wait_ms (options);; poll (NULL, 0, PAUSE_MS)) {
        errinfo_t error;
        const char *problems;
        keyring_t *keyring = keyring_load (file, &error);
        if (!keyring)
            problems = region_printf (region, "  txctl: %s\n", error.text);
        else if (digest && keyring_digest (keyring) != digest)
            problems = region_printf (region, "  %s: this keyring is of another revision\n", file);
        else
            problems = s_ask_once (options, keyring, region).problems;
        keyring_destroy (&keyring);

        if (!*problems || clock_ms() >= until_ms)
            return problems;
    }
}

ctl_status_t ctl_verify (const ctl_options_t *options)
{
    uint64_t digest = 0;
    if (options->n_words > 0 && !ctl_verify_digest (options->words[0], &digest))
        return CTL_USAGE;

    const char *file = getenv ("TXCOORD_KEYRING");
    const char *problems =
        s_wait_with_file (options, file && *file ? file : SYSCONF_DIR "/keyring", digest, options->region);
    bool is_verified = !*problems;
    if (options->json) {
        json_t *answer = json_pack ("{s:b, s:s}", "verified", is_verified, "problems", problems);
        ctl_print_json (answer);
        json_decref (answer);
    } else
        printf ("%s\n%s",
                is_verified ? "verified: all daemons have these files, and are ready" : "not verified:",
                problems);
    return is_verified ? CTL_OK : CTL_FOUND;
}
