/* SPDX-License-Identifier: Apache-2.0 */
/* cluster.c - collects the branches from all agents that the leader names, and lists the silent agents. */
#include "config.h"

#include "admin/cluster.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "os/system.h"

enum { OTHERS_LEAST_MS = 1000 };

FIELDS_DEFINE (cluster_branch, CLUSTER_BRANCH)
FIELDS_DEFINE (cluster_stray, CLUSTER_STRAY)
FIELDS_DEFINE (cluster_unserved, CLUSTER_UNSERVED)
FIELDS_DEFINE (cluster_branches, CLUSTER_BRANCHES)

void *cluster_ask (const cluster_t *self, const char *command, const char *gtrid, fields_t fields,
                   errinfo_t *error)
{
    json_t *request = json_pack ("{s:s, s:s*}", "command", command, "gtrid", gtrid);
    return admin_ask_for (self->viewer, self->endpoints, request, fields, self->timeout_ms, self->region,
                          error);
}

const status_directory_t *cluster_ask_directory (const cluster_t *self, errinfo_t *error)
{
    return cluster_ask (self, "agents", NULL, status_directory_fields(), error);
}

bool cluster_is_silent (const cluster_t *self, const char *endpoint)
{
    for (uint32_t i = 0; self->silent && i < ARRAY_COUNT (cluster_endpoint_t, *self->silent); i++)
        if (strcmp (ARRAY_OF (cluster_endpoint_t, *self->silent)[i].text, endpoint) == 0)
            return true;
    return false;
}

void cluster_note_silence (const cluster_t *self, const char *endpoint)
{
    if (!self->silent || cluster_is_silent (self, endpoint))
        return;

    cluster_endpoint_t entry;
    copy_text (entry.text, sizeof entry.text, endpoint);
    buffer_add (self->silent, &entry, sizeof entry);
}

const admin_reply_t *cluster_ask_agents (const cluster_t *self, const status_directory_t *directory,
                                         json_t *request, fields_t fields, errinfo_t *error)
{
    field_texts_t endpoints = {0};
    for (size_t i = 0; i < directory->agents.n; i++) {
        const char *endpoint = directory->agents.items[i].endpoint;
        field_texts_add (&endpoints, cluster_is_silent (self, endpoint) ? "" : endpoint, self->region);
    }

    const admin_reply_t *replies =
        admin_ask_all_for (self->viewer, endpoints, request, fields, cluster_others_ms (self), self->region);
    for (size_t i = 0; i < endpoints.n; i++) {
        if (replies[i].kind == REPLY_MALFORMED) {
            admin_refuse_field (replies[i].wrong_field, error);
            return NULL;
        }
        if (replies[i].kind == REPLY_NONE)
            cluster_note_silence (self, endpoints.items[i]);
    }
    return replies;
}

uint32_t cluster_others_ms (const cluster_t *self)
{
    if (self->timeout_ms / 2 > OTHERS_LEAST_MS)
        return self->timeout_ms / 2;
    return self->timeout_ms < OTHERS_LEAST_MS ? self->timeout_ms : OTHERS_LEAST_MS;
}

bool cluster_wait (const cluster_t *self, uint64_t since_ms)
{
    if (clock_ms() - since_ms > self->look_ms)
        return false;
    nanosleep (&(struct timespec){.tv_nsec = 50 * 1000000L}, NULL);
    return true;
}

/* --- keys --------------------------------------------------------------------- */

bool cluster_may_lack_key (const char *endpoint)
{
    const char *key = getenv ("TXCOORD_KEY");
    return strncmp (endpoint, "tcp:", 4) == 0 && !(key && *key);
}

const char *cluster_key_hint (const char *endpoint)
{
    return cluster_may_lack_key (endpoint) ? " (if it uses keys, set TXCOORD_KEY to yours)" : "";
}

/* --- resource managers -------------------------------------------------------- */

const status_rm_t *cluster_find_rm (const status_directory_t *directory, const char *rm)
{
    for (size_t i = 0; i < directory->rms.n; i++)
        if (strcmp (directory->rms.items[i].rm, rm) == 0)
            return &directory->rms.items[i];
    return NULL;
}

bool cluster_agent_serves (status_rm_list_t rms, const char *agent)
{
    for (size_t i = 0; i < rms.n; i++)
        if (strcmp (rms.items[i].agent, agent) == 0)
            return true;
    return false;
}

/* --- collecting the agents' answers -------------------------------------------- */

typedef struct search {
    cluster_which_t which;
    const char *gtrid; /* NULL: the branches of all transactions are wanted */
    uint32_t older_ms;

    region_t *region;
    const status_directory_t *directory;
    cluster_branches_t *found;
} search_t;

static bool s_is_wanted_transaction (const search_t *self, const char *gtrid)
{
    return !self->gtrid || strcmp (gtrid, self->gtrid) == 0;
}

static bool s_is_in_doubt (const search_t *self, const answer_branch_t *branch)
{
    if (branch->quarantined)
        return true;
    if (branch->phase == BRANCH_ACTIVE)
        return false;

    /* While the database objects to the log, a prepared branch waits for an operator, however young it is. */
    const status_rm_t *rm = cluster_find_rm (self->directory, branch->rm);
    if (rm && *rm->objection)
        return true;
    return branch->waits_ms >= self->older_ms;
}

static bool s_is_wanted (const search_t *self, const answer_branch_t *branch)
{
    if (!s_is_wanted_transaction (self, branch->gtrid))
        return false;
    if (self->which == CLUSTER_IN_DOUBT)
        return s_is_in_doubt (self, branch);
    return self->which == CLUSTER_EVERY || branch->phase == BRANCH_ACTIVE;
}

/* A branch that is being prepared or ended gets no command, because it waits only for its database. */
static const char *s_command (const answer_branch_t *branch, region_t *region)
{
    if (branch->phase == BRANCH_IN_DOUBT || branch->phase == BRANCH_READ_ONLY)
        return region_printf (region, "txctl resolve %s", branch->gtrid);
    if (branch->phase == BRANCH_ACTIVE)
        return region_printf (region, "txctl resolve %s rollback", branch->gtrid);
    return NULL;
}

static void s_add_branch (search_t *self, const status_known_agent_t *agent, const answer_branch_t *branch)
{
    if (!s_is_wanted (self, branch))
        return;

    cluster_branch_t entry = {.branch = *branch,
                              .agent = agent->agent,
                              .endpoint = agent->endpoint,
                              .command = s_command (branch, self->region)};
    cluster_branch_list_add (&self->found->branches, entry, self->region);
}

static bool s_has_stray (const search_t *self, const answer_stray_t *stray)
{
    for (size_t i = 0; i < self->found->foreign.n; i++) {
        const answer_stray_t *other = &self->found->foreign.items[i].stray;
        if (other->token == stray->token && strcmp (other->gtrid, stray->gtrid) == 0 &&
            strcmp (other->rm, stray->rm) == 0)
            return true;
    }
    return false;
}

/* MariaDB lists the prepared branches of the whole server, so several agents can report the same one. */
static void s_add_stray (search_t *self, const status_known_agent_t *agent, const answer_stray_t *stray)
{
    if (self->which == CLUSTER_OPEN || !s_is_wanted_transaction (self, stray->gtrid) ||
        s_has_stray (self, stray))
        return;

    cluster_stray_t entry = {.stray = *stray,
                             .agent = agent->agent,
                             .endpoint = agent->endpoint,
                             .command = region_printf (self->region, "txctl resolve %s", stray->gtrid)};
    cluster_stray_list_add (&self->found->foreign, entry, self->region);
}

/* A database that its agent does not reach may have more branches in doubt than the agent knows.  A standby
 * agent is left out, because the agent that the leader has chosen answers for the database. */
static void s_add_unserved (search_t *self, const status_known_agent_t *agent,
                            const answer_unserved_t *database)
{
    const status_rm_t *rm = cluster_find_rm (self->directory, database->rm);
    bool is_standby = rm && *rm->agent && strcmp (rm->agent, agent->agent) != 0;
    if (is_standby)
        return;

    cluster_unserved_t entry = {.database = *database, .agent = agent->agent, .endpoint = agent->endpoint};
    cluster_unserved_list_add (&self->found->unserved, entry, self->region);
}

/* Adds what one agent has listed.  answer is NULL if the agent has not answered. */
static void s_add_answer (search_t *self, const status_known_agent_t *agent, const answer_branches_t *answer)
{
    if (!answer) {
        if (cluster_agent_serves (self->directory->rms, agent->agent))
            status_known_agent_list_add (&self->found->silent, *agent, self->region);
        return;
    }

    for (size_t i = 0; i < answer->branches.n; i++)
        s_add_branch (self, agent, &answer->branches.items[i]);
    for (size_t i = 0; i < answer->unserved.n; i++)
        s_add_unserved (self, agent, &answer->unserved.items[i]);
    for (size_t i = 0; i < answer->foreign.n; i++)
        s_add_stray (self, agent, &answer->foreign.items[i]);

    /* A server can have several databases of this cluster.  Their branches are left behind only if no agent
     * serves their name. */
    for (size_t i = 0; i < answer->other_names.n; i++)
        if (!cluster_find_rm (self->directory, answer->other_names.items[i].rm))
            s_add_stray (self, agent, &answer->other_names.items[i]);
}

/* --- the leader's judgement of its log ------------------------------------------ */

/* True if the report says already that the branches of this resource manager are not known. */
static bool s_is_reported (const cluster_branches_t *found, const status_rm_t *rm)
{
    for (size_t i = 0; i < found->unserved.n; i++)
        if (strcmp (found->unserved.items[i].database.rm, rm->rm) == 0)
            return true;

    for (size_t i = 0; i < found->silent.n; i++)
        if (strcmp (found->silent.items[i].agent, rm->agent) == 0)
            return true;
    return false;
}

/* A database that is still being checked can yet reject the log.  A database that its agent no longer offers
 * or reaches was not searched at all.  Both count as unserved. */
static void s_add_rm_state (search_t *self, const status_rm_t *rm)
{
    if (*rm->objection)
        status_rm_list_add (&self->found->rejected, *rm, self->region);

    answer_unserved_t database = {.rm = rm->rm};
    if (!*rm->endpoint || (rm->needs_consent && !rm->hold))
        database.error = "no agent serves it under this name: see txctl status";
    else if (rm->rm_state == RM_STATE_CHECKING) {
        database.error = "its markers are not compared with the coordinator's log yet";
        database.looking = true;
    }
    if (!database.error || s_is_reported (self->found, rm))
        return;

    cluster_unserved_t entry = {.database = database, .agent = rm->agent, .endpoint = rm->endpoint};
    cluster_unserved_list_add (&self->found->unserved, entry, self->region);
}

/* --- asking --------------------------------------------------------------------- */

/* Asks the leader and then the agents, once.  The agents search their databases, unless they have done so
 * after the time since_ms.  With 0, they answer with what they know. */
static cluster_branches_t *s_collect (const cluster_t *cluster, search_t *search, uint64_t since_ms,
                                      errinfo_t *error)
{
    const status_directory_t *directory = cluster_ask_directory (cluster, error);
    if (!directory)
        return NULL;

    json_t *request = admin_request ("branches");
    if (since_ms != 0)
        json_object_set_new (request, "within_ms", json_integer ((json_int_t) (clock_ms() - since_ms)));
    const admin_reply_t *replies =
        cluster_ask_agents (cluster, directory, request, answer_branches_fields(), error);
    if (!replies)
        return NULL;

    search->directory = directory;
    search->found = region_alloc (cluster->region, 1, sizeof *search->found);
    search->found->damage = directory->damage;
    for (size_t i = 0; i < directory->agents.n; i++)
        s_add_answer (search, &directory->agents.items[i], replies[i].answer);
    for (size_t i = 0; i < directory->rms.n; i++)
        s_add_rm_state (search, &directory->rms.items[i]);
    return search->found;
}

/* True if a database is still being searched or checked, so that the report may be out of date. */
static bool s_is_any_looking (const cluster_branches_t *found)
{
    for (size_t i = 0; i < found->unserved.n; i++)
        if (found->unserved.items[i].database.looking)
            return true;
    return false;
}

cluster_branches_t *cluster_list_branches (const cluster_t *self, cluster_which_t which, const char *gtrid,
                                           uint32_t older_ms, errinfo_t *error)
{
    search_t search = {.which = which, .gtrid = gtrid, .older_ms = older_ms, .region = self->region};
    if (self->look_ms == 0 || which == CLUSTER_OPEN)
        return s_collect (self, &search, 0, error);

    uint64_t since_ms = clock_ms();
    size_t mark = region_mark (self->region);
    for (;;) {
        cluster_branches_t *found = s_collect (self, &search, since_ms, error);
        if (!found || !s_is_any_looking (found) || !cluster_wait (self, since_ms))
            return found;
        region_release (self->region, mark);
    }
}
