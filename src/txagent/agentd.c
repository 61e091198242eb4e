/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/agentd.h"

#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/heap.h"
#include "base/mem.h"
#include "daemon/notify.h"
#include "daemon/own_key.h"
#include "daemon/resources.h"
#include "daemon/report.h"
#include "os/system.h"
#include "net/endpoint.h"
#include "wire/codec.h"
#include "txagent/safety.h"

#define AGENTD_MAGIC 0x61676e74u

enum {
    JOIN_MS = 5000,   /* how long the workers may take to end */
    LINGER_MS = 500,  /* how long the last messages may take to leave */
    PEERS_MAX = 4096, /* that can get answers at the same time */
    FRAMES_A_TURN = 256,
    BUDGET_MS = 5,      /* between two reviews of the budget, while a large result is being read */
    PAUSED_MS = 200,    /* a reader that pauses for this time may be in a deadlock */
    SILENCE_MS = 10000, /* a coordinator that is silent for this time is reported */
    OWN_FILES = 128     /* descriptors for connections to replicas and other agents */
};

/* The default key file is this path plus ".key".  The default key file has this name, and the extension
 * ".key".  The agent has no journal; the name is historical. */
#define DEFAULT_KEY_STEM "/var/lib/txagent/journal"

/* --- setting up ------------------------------------------------------------------------ */

static void s_report_net (void *arg, const char *text)
{
    (void) arg;
    report_line (REPORT_WARNING, NULL, "%s", text);
}

/* Returns how many descriptors the agent can need for everything but its peers. */
static uint32_t s_own_files (const agentd_t *self)
{
    uint32_t files = OWN_FILES;
    for (uint32_t i = 0; i < self->served.n; i++)
        files += self->served.items[i].target.connections + self->served.items[i].target.service_connections;
    return files;
}

static bool s_is_tcp (const char *endpoint)
{
    return strncmp (endpoint, "tcp:", 4) == 0;
}

static bool s_uses_tcp (const config_t *config)
{
    const char *endpoint;
    for (size_t i = 0; (endpoint = config_nth (config, "agent/listen", i)); i++)
        if (s_is_tcp (endpoint))
            return true;
    for (size_t i = 0; (endpoint = config_nth (config, "agent/coordinator", i)); i++)
        if (s_is_tcp (endpoint))
            return true;
    return s_is_tcp (agentd_config_endpoint (config));
}

int agentd_use_keys (const config_t *config, net_t *net, own_key_mode_t mode, errinfo_t *error)
{
    char rms[RMS_MAX * (RM_NAME_MAX + 1) + 1] = "";
    const char *rm;
    if (!s_uses_tcp (config))
        return TXC_OK;

    for (size_t i = 0, size = 0; (rm = config_child (config, "rm", i)) != NULL && size < sizeof rms; i++)
        size += (size_t) snprintf (rms + size, sizeof rms - size, "%s%.31s", i ? "," : "", rm);
    own_key_t key = {.directory = DEFAULT_KEY_STEM,
                     .file = config_string (config, "agent/key"),
                     .keyring = config_string (config, "agent/keyring"),
                     .insecure = config_bool (config, "agent/insecure"),
                     .role = ROLE_AGENT,
                     .name = config_string (config, "agent/name"),
                     .rms = rms,
                     .endpoint = agentd_config_endpoint (config)};
    for (size_t i = 0; i < REPLICAS_MAX; i++)
        key.peers[i] = config_nth (config, "agent/coordinator", i);
    return own_key_use (&key, mode, net, error);
}

static int s_bind (agentd_t *self, const char *endpoint, errinfo_t *error)
{
    int rc = net_bind (self->net, endpoint, config_bool (self->config, "agent/insecure"), error);
    if (rc != TXC_OK)
        return rc;
    return endpoint_permit (endpoint, config_string (self->config, "agent/socket_mode"),
                            config_string (self->config, "agent/socket_group"), error);
}

/* Warns of each entry of rm/NAME/accounts whose key is not in the keyring.  If the name is misspelt, the key
 * that was meant runs its SQL with the work account. */
static void s_warn_of_unknown_accounts (const agentd_t *self)
{
    for (uint32_t rm = 0; rm < self->served.n; rm++) {
        const target_t *target = &self->served.items[rm].target;
        for (uint32_t i = 0; i < target->n_logins; i++)
            if (target->logins[i].key && !net_knows_name (self->net, target->logins[i].key))
                report_line (
                    REPORT_WARNING, NULL,
                    "rm/%s/accounts/%s: the keyring has no key with this name, so nobody uses this account",
                    target->name, target->logins[i].key);
    }
}

static int s_listen (agentd_t *self, errinfo_t *error)
{
    net_config_t config = {
        .report = s_report_net, .max_routes = PEERS_MAX, .max_frame = PEER_FRAME_MAX, .linger_ms = LINGER_MS};
    resources_raise_limit (PEERS_MAX + s_own_files (self));
    self->net = net_new (&config);
    if (!self->net)
        return error_set (error, TXC_EIO, "cannot create a ZeroMQ context: raise the limit of open files");

    int rc = agentd_use_keys (self->config, self->net, OWN_KEY_SERVE, error);
    if (rc == TXC_OK)
        s_warn_of_unknown_accounts (self);
    const char *endpoint = config_nth (self->config, "agent/listen", 0);
    if (rc == TXC_OK && !endpoint)
        return s_bind (self, DEFAULT_BIND, error);

    for (size_t i = 0; rc == TXC_OK && (endpoint = config_nth (self->config, "agent/listen", i)); i++)
        rc = s_bind (self, endpoint, error);
    return rc;
}

/* Returns the endpoint at which clients reach the agent.  Its port is known only after the agent listens. */
static const char *s_advertised (const agentd_t *self)
{
    const char *endpoint = config_string (self->config, "agent/advertise");
    return endpoint ? endpoint : net_endpoint (self->net, 0);
}

static int s_check_endpoints (const config_t *config, const char *key, bool to_bind, errinfo_t *error)
{
    const char *endpoint;
    errinfo_t form;
    for (size_t i = 0; (endpoint = config_nth (config, key, i)); i++) {
        if (net_check_endpoint (endpoint, to_bind, &form))
            return error_set (error, TXC_ECONFIG, "%s: %.200s", key, form.text);

        /* An endpoint with a wildcard port may be listed twice, because each gets a port of its own. */
        bool must_be_unique = to_bind && !strstr (endpoint, ":*");
        for (size_t k = 0; must_be_unique && k < i; k++)
            if (strcmp (config_nth (config, key, k), endpoint) == 0)
                return error_set (error, TXC_ECONFIG, "%s: %s is listed twice", key, endpoint);
    }
    return TXC_OK;
}

/* Returns the value of agent/cluster, or 0 if it is not an id. */
static uint64_t s_cluster (const config_t *config)
{
    const char *text = config_string (config, "agent/cluster");
    if (!text || strlen (text) != 16 || strspn (text, "0123456789abcdef") != 16)
        return 0;
    return strtoull (text, NULL, 16);
}

int agentd_check (const config_t *config, errinfo_t *error)
{
    const char *first = config_nth (config, "agent/listen", 0);
    int rc = s_check_endpoints (config, "agent/listen", true, error);
    if (rc == TXC_OK)
        rc = s_check_endpoints (config, "agent/coordinator", false, error);
    if (rc == TXC_OK)
        rc = endpoint_check_group (config_string (config, "agent/socket_group"), error);
    if (rc == TXC_OK && config_nth (config, "agent/coordinator", REPLICAS_MAX))
        rc = error_set (error, TXC_ECONFIG, "agent/coordinator: at most %d endpoints are allowed",
                        REPLICAS_MAX);

    bool is_wildcard =
        first && (strstr (first, "//0.0.0.0:") || strstr (first, "//*:") || strstr (first, "//[::]:"));
    if (rc == TXC_OK && is_wildcard && !config_string (config, "agent/advertise"))
        rc = error_set (
            error, TXC_ECONFIG,
            "agent/listen %s stands for all addresses of this host: set agent/advertise to the one "
            "that clients must use",
            first);

    bool names_id = config_string (config, "agent/cluster") && !agentd_config_keeps_cluster (config);
    if (rc == TXC_OK && names_id && !s_cluster (config))
        rc = error_set (error, TXC_ECONFIG,
                        "agent/cluster must be \"first\", or have 16 hexadecimal digits, as txctl status "
                        "--verbose prints them");
    return rc;
}

static void s_read_coordinators (const agentd_t *self, agent_config_t *config)
{
    const char *endpoint;
    while ((endpoint = config_nth (self->config, "agent/coordinator", config->n_coordinators)))
        copy_text (config->coordinators[config->n_coordinators++], ENDPOINT_MAX + 1, endpoint);
}

static agent_rm_t s_describe (const served_t *served)
{
    const txc_rm_switch_t *plugin = served->target.plugin;
    agent_rm_t rm = {.markers = served->target.plugin->markers != NULL,
                     .statement_size = (uint32_t) served->target.statement_size,
                     .needs_validation = served->target.plugin->recovery->validate != NULL,
                     .sessions = plugin->sessions != NULL,
                     .detaches = plugin->detaches,
                     .last_resource = served->target.last_resource,
                     .early_prepare = served->early_prepare,
                     .service = plugin->is_service,
                     .snapshots = plugin->branch->snapshot != NULL,
                     .reserves = plugin->branch->reserve != NULL,
                     .waits_ms = plugin->sessions ? plugin->sessions->lock_waits_ms : 0,
                     .connections = served->target.connections,
                     .server = (uint8_t) (served->first_neighbour + 1),
                     .shares_connections = served->target.shares_connections};
    copy_text (rm.name, sizeof rm.name, served->target.name);
    return rm;
}

static void s_read_settings (const config_t *config, agent_config_t *settings)
{
    AGENT_SETTINGS (CONFIG_READ)
}

static void s_make_agent (agentd_t *self)
{
    agent_config_t config = {.incarnation = random64(),
                             .random = random64,
                             .cluster = s_cluster (self->config),
                             .n_rms = self->served.n};
    s_read_settings (self->config, &config);
    copy_text (config.name, sizeof config.name, self->name);
    copy_text (config.endpoint, sizeof config.endpoint, self->endpoint);
    s_read_coordinators (self, &config);
    for (uint32_t i = 0; i < self->served.n; i++)
        config.rms[i] = s_describe (&self->served.items[i]);
    self->agent = agent_new (&config);
}

static int s_start_pools (agentd_t *self, errinfo_t *error)
{
    self->scheduler = scheduler_new();
    if (!self->scheduler)
        return error_set (error, TXC_EIO, "cannot create an eventfd: raise the limit of open files");

    size_t result_size = 0;
    for (uint32_t i = 0; i < self->served.n; i++)
        if (self->served.items[i].target.result_size > result_size)
            result_size = self->served.items[i].target.result_size;

    self->budget = budget_new (result_size);
    for (uint32_t i = 0; i < self->served.n; i++) {
        served_t *rm = &self->served.items[i];
        list_init (&rm->server.groups);
        rm->pool = pool_new (&rm->target, &self->served.items[rm->first_neighbour].server, self->scheduler,
                             self->budget);
        watch_init (&rm->watch, rm->target.name);
    }
    return TXC_OK;
}

agentd_t *agentd_new (config_t *config, served_list_t *served, int signals, errinfo_t *error)
{
    agentd_t *self = mem_calloc (1, sizeof *self);
    self->activity = activity_new (clock_wall_ms());

    MAGIC_SET (self, AGENTD_MAGIC);
    self->config = config;
    self->name = config_string (config, "agent/name");
    self->watches_keyring = config_bool (config, "agent/watch_keyring");
    self->served = *served;
    served->n = 0;
    self->signals = signals;
    update_init (&self->update);
    self->update.refused = report_refused;

    int rc = s_listen (self, error);
    if (rc == TXC_OK) {
        copy_text (self->endpoint, sizeof self->endpoint, s_advertised (self));
        s_make_agent (self);
    }

    if (rc == TXC_OK)
        rc = s_start_pools (self, error);
    if (rc != TXC_OK)
        agentd_destroy (&self);
    return self;
}

bool agentd_destroy (agentd_t **self_p)
{
    agentd_t *self = *self_p;
    *self_p = NULL;
    MAGIC_CHECK (self, AGENTD_MAGIC);

    bool clean = true;
    for (uint32_t i = 0; i < self->served.n; i++)
        if (self->served.items[i].pool && !pool_destroy (&self->served.items[i].pool, JOIN_MS)) {
            report_line (
                REPORT_WARNING, NULL,
                "resource manager %s: a call to the database does not return; the agent ends without it",
                self->served.items[i].target.name);
            clean = false;
        }

    if (self->net)
        net_destroy (&self->net);
    if (!clean)
        return false; /* a thread still uses the remaining objects */

    if (self->scheduler)
        scheduler_destroy (&self->scheduler);
    budget_destroy (&self->budget);
    free (self->peers.bytes);
    free (self->polled.bytes);
    served_close (&self->served);
    agent_destroy (&self->agent);
    activity_destroy (&self->activity);
    update_fini (&self->update);
    config_destroy (&self->config);
    MAGIC_CLEAR (self, AGENTD_MAGIC);
    free (self);
    return true;
}

/* --- signals --------------------------------------------------------------------------------- */

static void s_set_level (agentd_t *self)
{
    report_level_t level;
    if (report_level_parse (config_string (self->config, "report/level"), &level))
        report_set_level (level);
    report_set_format (config_string (self->config, "report/format"));
}

typedef struct s_revoked {
    const net_t *net;
    buffer_t ids;          /* branch_id_t */
    buffer_t reservations; /* uint64_t */
} s_revoked_t;

/* Closes the reserved connections with these numbers, and frees the list. */
static void s_unreserve (agentd_t *self, buffer_t numbers)
{
    for (uint32_t i = 0; i < ARRAY_COUNT (uint64_t, numbers); i++)
        agentd_step (
            self, &(agent_event_t){.type = AGENT_UNRESERVE, .reservation = ARRAY_OF (uint64_t, numbers)[i]});
    free (numbers.bytes);
}

static void s_note_revoked_reservation (void *arg, const reservation_view_t *view)
{
    s_revoked_t *revoked = arg;
    if (view->key && !net_grants (revoked->net, view->key, view->rm))
        buffer_add (&revoked->reservations, &view->number, sizeof view->number);
}

static bool s_note_revoked (void *arg, const branch_view_t *view)
{
    s_revoked_t *revoked = arg;
    if (view->key && !net_grants (revoked->net, view->key, view->rm))
        buffer_add (&revoked->ids, &view->id, sizeof view->id);
    return true;
}

/* Rolls back the open branches of the keys that the keyring no longer grants their resource managers. */
static void s_revoke (agentd_t *self)
{
    s_revoked_t revoked = {.net = self->net};
    agent_each_reservation (self->agent, s_note_revoked_reservation, &revoked);
    s_unreserve (self, revoked.reservations);

    agent_each (self->agent, s_note_revoked, &revoked);
    const branch_id_t *ids = (const branch_id_t *) (void *) revoked.ids.bytes;
    size_t count = revoked.ids.size / sizeof *ids;
    for (size_t i = 0; i < count; i++)
        agentd_step (self, &(agent_event_t){.type = AGENT_REVOKED, .id = ids[i]});

    if (count > 0)
        report_line (REPORT_NOTICE, NULL, "rolling back %zu open branches of revoked keys", count);
    free (revoked.ids.bytes);
}

static void s_reload (agentd_t *self)
{
    errinfo_t error;
    reload_begin (&self->reload);
    reload_files (&self->reload, self->config, self->net);
    self->name = config_string (self->config, "agent/name");
    s_set_level (self);
    s_revoke (self);
    s_warn_of_unknown_accounts (self);
    if (served_check_secrets (&self->served, self->config, &error) != TXC_OK)
        reload_refuse (&self->reload, "secret", &error);
    reload_end (&self->reload);
}

/* The first signal begins the planned stop.  The second one ends the agent at once. */
static void s_drain (agentd_t *self)
{
    agent_status_t status;
    agent_status (self->agent, &status);
    if (status.draining) {
        self->stop = true;
        return;
    }

    notify ("STOPPING=1");
    report_line (REPORT_NOTICE, NULL,
                 "stopping: the agent hands its databases over when its branches have ended");
    uint32_t drain_ms = (uint32_t) config_int (self->config, "agent/drain_timeout");
    agentd_step (self, &(agent_event_t){.type = AGENT_DRAIN, .drain_ms = drain_ms});
}

static void s_handle_signals (agentd_t *self)
{
    for (int signal; (signal = signals_next (self->signals)) != 0;) {
        if (signal == SIGHUP)
            s_reload (self);
        else
            s_drain (self);
    }
}

static void s_tell_stop (const agentd_t *self)
{
    agent_status_t status;
    agent_status (self->agent, &status);
    if (status.active || status.prepared)
        report_line (REPORT_NOTICE, NULL,
                     "stopped with %u active branches and %u branches in doubt; the next agent recovers them",
                     status.active, status.prepared);
}

/* --- a turn ---------------------------------------------------------------------------------------- */

/* A suspect is a prepared transaction that has the XID of a branch, but not its marker, so that somebody else
 * may have prepared it.  This function removes a branch that the agent is just ending from the suspects of a
 * scan.  MariaDB lists such a branch until its end is on disk, but unlocks its marker earlier. */
static bool s_clear_suspect (void *arg, const branch_view_t *view)
{
    item_t *scan = arg;
    if (view->id.rm == scan->done.id.rm && view->phase == BRANCH_ENDING)
        item_remove_suspect (scan, &view->id);
    return scan->suspects.size > 0;
}

/* Adds what follows from the database's findings and the present configuration. */
static void s_complete_scan (const agentd_t *self, const served_t *rm, scan_t *scan)
{
    region_t region = {0};
    safety_judge (safety_accepted (self->config, rm->target.name, &region), &pool_findings (rm->pool)->unsafe,
                  scan);
    region_clear (&region);
}

static void s_tell_core (agentd_t *self, item_t *item)
{
    served_t *rm = &self->served.items[item->done.id.rm];
    uint8_t op = item->done.op;
    if (op == WORK_SCAN && item->suspects.size > 0)
        agent_each (self->agent, s_clear_suspect, item);
    if (op == WORK_RECOVER || op == WORK_SCAN)
        s_complete_scan (self, rm, &item->done.scan);
    if (op == WORK_RECOVER || op == WORK_SCAN || work_is_of_sweep (op))
        watch_result (&rm->watch, item);
    agentd_step (self, &(agent_event_t){.type = AGENT_WORK_DONE, .done = &item->done});

    /* Only these results change the number of permits. */
    if (op == WORK_RECOVER || op == WORK_SCAN || item->done.is_server_full) {
        database_view_t view;
        agent_database (self->agent, item->done.id.rm, &view);
        pool_set_permits (rm->pool, view.permits);
    }
}

/* Passes each finished work item to its receiver.  Returns true if there was one. */
static bool s_deliver_results (agentd_t *self)
{
    bool any = false;
    for (uint32_t i = 0; i < self->served.n; i++) {
        for (item_t *item; (item = pool_take_finished (self->served.items[i].pool)) != NULL; any = true) {
            if (item->purpose == ITEM_FOREIGN)
                agentd_foreign_finished (self, item);
            else if (item->purpose == ITEM_MARKERS)
                agentd_markers_listed (self, item);
            else
                s_tell_core (self, item);
            item_destroy (&item);
        }
    }
    return any;
}

/* The warning names the address, because a wrong address looks like a coordinator that is down. */
static void s_tell_silence (agentd_t *self)
{
    bool silent = agent_silent_ms (self->agent) >= SILENCE_MS;
    if (silent == self->told_silent)
        return;
    self->told_silent = silent;
    if (!silent) {
        report_line (REPORT_NOTICE, NULL, "the coordinator answers again");
        return;
    }

    const char *endpoint = config_nth (self->config, "agent/coordinator", 0);
    report_line (REPORT_WARNING, NULL,
                 "no coordinator that leads has answered for %d s: check that it is running, and that "
                 "agent/coordinator (%s%s) is its address",
                 SILENCE_MS / 1000, endpoint,
                 config_nth (self->config, "agent/coordinator", 1) ? ", ..." : "");
}

static void s_tell_refusal (agentd_t *self)
{
    const char *refusal = agent_refusal (self->agent);
    if (*refusal && !self->told_refusal)
        report_line (REPORT_ERROR, NULL, "the agent refuses the leader: %s", refusal);
    self->told_refusal = *refusal != '\0';
}

/* Tells the log and the service manager what has changed in this turn. */
static void s_tell_changes (agentd_t *self)
{
    s_tell_silence (self);
    s_tell_refusal (self);
    uint32_t up = 0;
    for (uint32_t i = 0; i < self->served.n; i++) {
        database_view_t view;
        agent_database (self->agent, i, &view);
        watch_view (&self->served.items[i].watch, &view);
        if (agent_rm_is_up (self->agent, i))
            up++;
    }

    if (up == self->n_up)
        return;
    self->n_up = up;
    report_line (REPORT_NOTICE, NULL, "serving %u of %u resource managers", up, self->served.n);
    notify ("STATUS=serving %u of %u resource managers", up, self->served.n);
}

/* Does all that is possible without waiting: receives messages, runs the workers, and sends.  The last action
 * must be to receive, or poll can miss a message that is already there (net/net.h). */
static void s_turn (agentd_t *self)
{
    net_receive (self->net, agentd_received, self, FRAMES_A_TURN);
    scheduler_run (self->scheduler);
    self->now_ms = clock_ms();
    while (s_deliver_results (self))
        continue; /* the pool answers some of the new work at once */

    net_flush_due (self->net, self->now_ms);
    crash_sent();
    self->reads_large = budget_review (self->budget, self->net);
    self->unfinished = net_receive (self->net, agentd_received, self, FRAMES_A_TURN) > 0;
    s_tell_changes (self);
}

/* --- the loop -------------------------------------------------------------------------------------- */

/* Returns the time of the next timer. */
static uint64_t s_next_ms (const agentd_t *self)
{
    uint64_t next = earlier_ms (agent_next_ms (self->agent), net_next_ms (self->net));
    for (uint32_t i = 0; i < self->served.n; i++)
        next = earlier_ms (next, pool_next_ms (self->served.items[i].pool));

    if (self->reads_large)
        next = earlier_ms (next, self->now_ms + BUDGET_MS);
    if (self->clients_ms)
        next = earlier_ms (next, self->clients_ms);
    if (self->watchdog_ms)
        next = earlier_ms (next, self->watchdog_due_ms);
    return next;
}

/* Tells the core which workers have paused in the middle of a large result (budget.h).  Such a reader holds
 * locks, so the deadlock detector must know for whom it waits. */
static void s_tell_paused (agentd_t *self)
{
    bool is_due = self->reads_large ? self->now_ms >= self->readers_ms : self->readers_ms != 0;
    if (!is_due)
        return;

    self->readers_ms = self->reads_large ? self->now_ms + PAUSED_MS : 0;
    for (uint8_t rm = 0; rm < self->served.n; rm++) {
        buffer_t paused = {0};
        budget_list_paused (self->budget, rm, self->now_ms - PAUSED_MS, &paused);
        agentd_step (self, &(agent_event_t){.type = AGENT_PAUSED, .id.rm = rm, .paused = &paused});
        free (paused.bytes);
    }
}

typedef struct s_clients {
    const net_t *net;
    buffer_t routes;       /* uint64_t: those of open branches that are not known to be closed */
    buffer_t disconnected; /* branch_id_t: the other open branches */
    buffer_t reservations; /* uint64_t: those whose routes are closed */
} s_clients_t;

static void s_note_client_of_reservation (void *arg, const reservation_view_t *view)
{
    s_clients_t *clients = arg;
    if (view->key && net_has_cut (clients->net, view->route))
        return; /* The client comes back on another route, or the idle limit ends the reservation. */

    if (net_has_route (clients->net, view->route))
        buffer_add (&clients->routes, &view->route, sizeof view->route);
    else
        buffer_add (&clients->reservations, &view->number, sizeof view->number);
}

static bool s_note_client (void *arg, const branch_view_t *view)
{
    s_clients_t *clients = arg;

    /* After a cut, the application lives on with another route.  Its session's lease then tells its end. */
    if (view->route == 0 || (view->key && net_has_cut (clients->net, view->route)))
        return true;

    if (net_has_route (clients->net, view->route))
        buffer_add (&clients->routes, &view->route, sizeof view->route);
    else
        buffer_add (&clients->disconnected, &view->id, sizeof view->id);
    return true;
}

/* Rolls back the open branches of applications that have exited, so that their locks end soon. */
static void s_check_clients (agentd_t *self)
{
    if (self->clients_ms == 0 || self->now_ms < self->clients_ms)
        return;

    s_clients_t clients = {.net = self->net};
    agent_each_reservation (self->agent, s_note_client_of_reservation, &clients);
    s_unreserve (self, clients.reservations);

    agent_each (self->agent, s_note_client, &clients);
    const branch_id_t *ids = ARRAY_OF (branch_id_t, clients.disconnected);
    for (uint32_t i = 0; i < ARRAY_COUNT (branch_id_t, clients.disconnected); i++)
        agentd_step (self, &(agent_event_t){.type = AGENT_DISCONNECTED, .id = ids[i]});

    /* Neighbours often belong to one application, which needs only one check. */
    const uint64_t *routes = ARRAY_OF (uint64_t, clients.routes);
    for (uint32_t i = 0; i < ARRAY_COUNT (uint64_t, clients.routes); i++)
        if (i == 0 || routes[i] != routes[i - 1])
            net_check_route (self->net, routes[i]);

    self->clients_ms = clients.routes.size > 0 ? self->now_ms + CLIENTS_MS : 0;
    free (clients.routes.bytes);
    free (clients.disconnected.bytes);
}

static void s_run_timers (agentd_t *self)
{
    s_tell_paused (self);
    s_check_clients (self);
    if (agent_next_ms (self->agent) <= self->now_ms) {
        agent_event_t event = {.type = AGENT_TICK};
        agentd_step (self, &event);
        agentd_close_forgotten (self); /* often enough, because every heartbeat is a tick */
    }

    for (uint32_t i = 0; i < self->served.n; i++)
        pool_tick (self->served.items[i].pool, self->now_ms);
    memory_give_back (self->now_ms);
    resources_watch (self->net, self->now_ms);
    if (self->watchdog_ms && self->watchdog_due_ms <= self->now_ms) {
        self->watchdog_due_ms = self->now_ms + self->watchdog_ms;
        notify ("WATCHDOG=1");
    }
}

/* Waits for the next event, and handles it. */
static void s_round (agentd_t *self)
{
    enum { SIGNALS, NET };
    size_t n_net = net_n_fds (self->net);
    self->polled.size = 0;
    buffer_extend (&self->polled, (NET + n_net) * sizeof (struct pollfd));
    struct pollfd *polled = ARRAY_OF (struct pollfd, self->polled);
    polled[SIGNALS] = (struct pollfd){.fd = self->signals, .events = POLLIN};
    net_fds (self->net, polled + NET, n_net);

    scheduler_poll (self->scheduler, polled, NET + n_net, self->unfinished ? 0 : s_next_ms (self));
    self->now_ms = clock_ms();
    net_polled (self->net, polled + NET, n_net);

    if (polled[SIGNALS].revents)
        s_handle_signals (self);
    if (self->watches_keyring && net_keyring_has_changed (self->net, self->now_ms))
        s_reload (self);

    s_turn (self);
    s_run_timers (self); /* after the turn, because an awaited answer may just have come */
    s_turn (self);
}

static const agentd_t *s_running; /* for s_label */

static const char *s_label (const gtrid_t *gtrid)
{
    return agent_label (s_running->agent, gtrid);
}

int agentd_run (agentd_t *self)
{
    s_running = self;
    report_set_label (s_label);
    MAGIC_CHECK (self, AGENTD_MAGIC);

    self->now_ms = clock_ms();
    self->watchdog_ms = notify_watchdog_ms();
    self->watchdog_due_ms = self->now_ms;

    agent_event_t event = {.type = AGENT_START};
    agentd_step (self, &event);
    s_turn (self);

    report_line (REPORT_NOTICE, NULL, "agent %s is listening on %s; its coordinator is %s%s", self->name,
                 net_endpoint (self->net, 0), config_nth (self->config, "agent/coordinator", 0),
                 config_nth (self->config, "agent/coordinator", 1) ? ", ..." : "");
    notify ("READY=1");

    while (!self->stop && !agent_has_stopped (self->agent))
        s_round (self);

    net_flush (self->net);
    s_tell_stop (self);
    report_set_label (NULL);
    return EXIT_SUCCESS;
}
