/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txagent/agentd_config.h"

#include "core/agent/admission.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/id.h"
#include "base/mem.h"
#include "core/agent/settings.h"
#include "dialect/link.h"
#include "log/log.h"
#include "net/keyring.h"
#include "os/secret.h"

#define KILO 1024
#define MEGA (1024 * 1024)

/* The service workers (worker.h) do the short work that must not wait behind statements, such as settling a
 * branch.  OWN_CONNECTIONS in plugins/shared/findings.c includes their number. */
enum { SERVICE_CONNECTIONS = 4 };

/* clang-format off */
const config_key_t agent_keys[] = {
    {"agent/name", KEY_NAME, KEY_REQUIRED, NULL, 0, 0, "the name of this agent, unique in the cluster"},
    {"agent/listen", KEY_ENDPOINT, KEY_REPEATABLE, NULL, 0, 0, NULL},
    {"agent/advertise", KEY_ENDPOINT, 0, NULL, 0, 0, "the endpoint at which clients reach the agent"},
    {"agent/coordinator", KEY_ENDPOINT, KEY_REQUIRED | KEY_REPEATABLE, NULL, 0, 0, NULL},
    {"agent/cluster", KEY_STRING, 0, NULL, 0, 0, NULL},
    {"agent/key", KEY_STRING, 0, NULL, 0, 0, NULL},
    {"agent/keyring", KEY_STRING, 0, NULL, 0, 0, NULL},
    {"agent/watch_keyring", KEY_BOOL, 0, "0", 0, 0, NULL},
    {"agent/insecure", KEY_BOOL, 0, "0", 0, 0, NULL},
    {"agent/socket_mode", KEY_CHOICE, 0, "0660", 0, 0, "0600|0660|0666"},
    {"agent/socket_group", KEY_STRING, 0, NULL, 0, 0, NULL},
    {"agent/plugins", KEY_STRING, 0, NULL, 0, 0, "directories, separated by ':'"},
    {"agent/drain_timeout", KEY_DURATION, KEY_RELOADABLE, "60s", 0, 3600000, NULL},
    AGENT_SETTINGS (CONFIG_KEY) /* see core/agent/settings.h */
    {"report/level", KEY_CHOICE, KEY_RELOADABLE, "info", 0, 0, "error|warning|notice|info|debug"},
    {"report/format", KEY_CHOICE, KEY_RELOADABLE, "text", 0, 0, "text|json"},
    {"rm/?/plugin", KEY_NAME, KEY_REQUIRED, NULL, 0, 0, NULL},
    {"rm/?/connections", KEY_INT, 0, "64", 1, 5000, NULL},
    {"rm/?/last_resource", KEY_BOOL, 0, "0", 0, 0, "takes part without preparing, as the last resource"},
    {"rm/?/early_prepare", KEY_BOOL, 0, "1", 0, 0, "a branch is prepared together with its last statement"},
    {"rm/?/lock_timeout", KEY_DURATION, 0, "60s", 0, 3600000, NULL},
    {"rm/?/accept", KEY_NAME, KEY_REPEATABLE | KEY_RELOADABLE, NULL, 0, 0, "the name of a check of txctl doctor"},
    {"rm/?/statement_size", KEY_SIZE, 0, "16M", KILO, 1024 * MEGA, NULL},
    {"rm/?/result_size", KEY_SIZE, 0, "16M", KILO, 63 * MEGA, NULL},
    {"rm/?/accounts/?/user", KEY_STRING, KEY_REQUIRED, NULL, 0, 0, "the database account of this key"},
    {"rm/?/accounts/?/password_file", KEY_STRING, 0, NULL, 0, 0, NULL},
    {"rm/?/?", KEY_FREE, 0, NULL, 0, 0, NULL}, /* the plugin's keys, which s_check_keys checks */
    {NULL, KEY_STRING, 0, NULL, 0, 0, NULL}};
/* clang-format on */

/* --- values of one section ---------------------------------------------------- */

typedef struct section {
    const config_t *config;
    const char *rm;
} section_t;

static const char *s_path (const section_t *section, const char *key, char path[128])
{
    snprintf (path, 128, "rm/%.31s/%.64s", section->rm, key);
    return path;
}

static int64_t s_int (const section_t *section, const char *key)
{
    char path[128];
    return config_int (section->config, s_path (section, key, path));
}

static bool s_is_given (const section_t *section, const char *key)
{
    char path[128];
    return config_line (section->config, s_path (section, key, path)) > 0;
}

static bool s_is_key_of_agent (const char *key)
{
    char path[128];
    snprintf (path, sizeof path, "rm/?/%.64s", key);
    for (const config_key_t *one = agent_keys; one->path; one++)
        if (one->type != KEY_FREE && strcmp (one->path, path) == 0)
            return true;
    return strcmp (key, "accounts") == 0;
}

static bool s_is_key_of_plugin (const txc_rm_switch_t *plugin, const char *key)
{
    const char *const *at = plugin->keys;
    while (*at && strcmp (*at, key) != 0)
        at++;
    return *at != NULL;
}

static bool s_accepts (const section_t *section, const char *check)
{
    char path[128];
    const char *name;
    for (size_t i = 0; (name = config_nth (section->config, s_path (section, "accept", path), i)) != NULL;
         i++)
        if (strcmp (name, check) == 0)
            return true;
    return false;
}

/* Gives a plugin the value of one of its own keys, or of a common key.  last_resource is "0" or "1".
 * connections has no default here, because without the key the server's limit decides. */
static const char *s_value (void *arg, const char *key)
{
    const section_t *section = arg;
    char path[128];
    if (strcmp (key, "last_resource") == 0)
        return s_int (section, key) ? "1" : "0";
    if (strcmp (key, "connections") == 0 && !s_is_given (section, key))
        return NULL;
    if (strcmp (key, LINK_PLAIN_TEXT) == 0)
        return s_accepts (section, key) ? "1" : NULL;
    return config_string (section->config, s_path (section, key, path));
}

/* Checks that every key of the section belongs to the agent or to its plugin. */
static int s_check_keys (const section_t *section, const txc_rm_switch_t *plugin, errinfo_t *error)
{
    char path[128];
    snprintf (path, sizeof path, "rm/%.31s", section->rm);

    const char *key;
    for (size_t i = 0; (key = config_child (section->config, path, i)); i++)
        if (!s_is_key_of_agent (key) && !s_is_key_of_plugin (plugin, key)) {
            char full[128];
            return error_set (error, TXC_ECONFIG, "rm/%.31s/%.64s (line %u): unknown key for the plugin '%s'",
                              section->rm, key, config_line (section->config, s_path (section, key, full)),
                              plugin->name);
        }
    return TXC_OK;
}

/* --- the accounts of keys ---------------------------------------------------------- */

/* Returns a copy, because a reload frees the strings of the configuration. */
static char *s_login_text (const section_t *section, const char *name, const char *key)
{
    char below[64], path[128];
    snprintf (below, sizeof below, "accounts/%.31s/%s", name, key);
    const char *text = config_string (section->config, s_path (section, below, path));
    return text ? mem_strdup (text) : NULL;
}

static void s_add_login (target_t *target, const section_t *section, const char *name)
{
    uint32_t i = target->n_logins++;
    target->logins = mem_realloc (target->logins, target->n_logins * sizeof *target->logins);
    target->senders = mem_realloc (target->senders, target->n_logins * sizeof *target->senders);
    target->logins[i] = (txc_rm_login_t){.key = mem_strdup (name),
                                         .user = s_login_text (section, name, "user"),
                                         .password_file = s_login_text (section, name, "password_file")};
    target->senders[i] = (senders_t){principal_id (ROLE_CLIENT, name), principal_id (ROLE_OPERATOR, name)};
}

static void s_free_logins (target_t *target)
{
    for (uint32_t i = 0; i < target->n_logins; i++) {
        free ((char *) target->logins[i].key);
        free ((char *) target->logins[i].user);
        free ((char *) target->logins[i].password_file);
    }
    free (target->logins);
    free (target->senders);
}

static int s_read_accounts (target_t *target, const section_t *section, errinfo_t *error)
{
    char path[128];
    s_path (section, "accounts", path);
    for (const char *name; (name = config_child (section->config, path, target->n_logins)) != NULL;) {
        if (!name_is_valid (name))
            return error_set (error, TXC_ECONFIG,
                              "%.60s/%.64s: a name must have 1 to 31 characters of a-z, 0-9, '_' and '-'",
                              path, name);
        s_add_login (target, section, name);
    }

    if (target->n_logins == 0)
        return TXC_OK;
    const txc_rm_connection_t *connection_ops = target->plugin->connection;
    if (!connection_ops->set_logins)
        return error_set (error, TXC_ECONFIG, "%.60s: the plugin '%s' has no accounts; remove the section",
                          path, target->plugin->name);
    if (config_bool (section->config, "agent/insecure"))
        return error_set (
            error, TXC_ECONFIG,
            "%.60s: with insecure = 1 clients have no keys, and all use the work account; remove "
            "one of the two",
            path);

    if (strncmp (agentd_config_endpoint (section->config), "tcp:", 4) != 0)
        return error_set (
            error, TXC_ECONFIG,
            "%.60s: on a Unix socket clients have no keys, also behind txgate, and all use the work "
            "account; make a tcp:// endpoint the first agent/listen, or agent/advertise",
            path);

    txc_rm_error_t rm_error = {0};
    if (connection_ops->set_logins (target->rm, target->n_logins, target->logins, &rm_error) != TXC_RM_OK)
        return error_set (error, TXC_ECONFIG, "%.45s: %.200s", path, rm_error.text);
    return TXC_OK;
}

/* --- secrets -------------------------------------------------------------------- */

/* Checks the file that this key names.  is_line says that the secret is the first line of the file. */
static int s_check_secret (const section_t *section, const char *key, bool is_line, errinfo_t *error)
{
    char path[128], line[SECRET_SIZE];
    const char *file = config_string (section->config, s_path (section, key, path));
    if (!file || !*file)
        return TXC_OK;

    int fd = -1;
    const char *why = is_line ? secret_read_line (file, line) : secret_open (file, &fd);
    explicit_bzero (line, sizeof line);
    if (fd >= 0)
        close (fd);
    return why ? error_set (error, TXC_ECONFIG, "%.70s: %.100s: %s", path, file, why) : TXC_OK;
}

static int s_check_secrets (const target_t *target, const config_t *config, errinfo_t *error)
{
    static const char *const lines[] = {"password_file", "recovery_password_file", "token_file"};
    section_t section = {config, target->name};
    int rc = s_check_secret (&section, "ssl_key", false, error);
    for (size_t i = 0; rc == TXC_OK && i < sizeof lines / sizeof *lines; i++)
        rc = s_check_secret (&section, lines[i], true, error);

    for (uint32_t i = 0; rc == TXC_OK && i < target->n_logins; i++) {
        char key[64];
        snprintf (key, sizeof key, "accounts/%.31s/password_file", target->logins[i].key);
        rc = s_check_secret (&section, key, true, error);
    }
    return rc;
}

int served_check_secrets (const served_list_t *self, const config_t *config, errinfo_t *error)
{
    int rc = TXC_OK;
    for (uint32_t i = 0; rc == TXC_OK && i < self->n; i++)
        rc = s_check_secrets (&self->items[i].target, config, error);
    return rc;
}

/* --- opening -------------------------------------------------------------------- */

static void s_read_limits (served_t *self, const section_t *section)
{
    target_t *target = &self->target;
    target->connections = (uint32_t) s_int (section, "connections");
    target->service_connections = SERVICE_CONNECTIONS;
    target->shares_connections = !s_is_given (section, "connections");

    /* Without the key, a branch is prepared early unless readers of the database's own log would take its
     * prepared rows for committed ones. */
    self->early_prepare = EARLY_PREPARE_UNLESS_LOGGED;
    if (s_is_given (section, "early_prepare"))
        self->early_prepare = s_int (section, "early_prepare") ? EARLY_PREPARE_ALWAYS : EARLY_PREPARE_NEVER;
    target->lock_timeout_ms = (uint32_t) s_int (section, "lock_timeout");
    target->statement_size = (size_t) s_int (section, "statement_size");
    target->result_size = (size_t) s_int (section, "result_size");
}

/* Reads last_resource.  Refuses this key and early_prepare if the plugin cannot obey them. */
static int s_read_commit_keys (target_t *target, const section_t *section, errinfo_t *error)
{
    const txc_rm_switch_t *plugin = target->plugin;
    target->last_resource = s_int (section, "last_resource") != 0;
    if (plugin->is_service && !s_int (section, "early_prepare"))
        return error_set (error, TXC_ECONFIG,
                          "rm/%s/early_prepare: the call of a service is its prepare; remove the key",
                          section->rm);
    if (target->last_resource && !(plugin->can_be_last && plugin->markers))
        return error_set (error, TXC_ECONFIG,
                          "rm/%s/last_resource: the plugin '%s' cannot be a last resource", section->rm,
                          plugin->name);
    return TXC_OK;
}

static void s_close (served_t *self)
{
    ASSERT (self->pool == NULL);
    if (self->target.rm)
        self->module.plugin->connection->close (&self->target.rm);
    s_free_logins (&self->target);
    module_unload (&self->module);
    watch_fini (&self->watch);
}

static int s_open (served_t *self, const config_t *config, const char *name, errinfo_t *error)
{
    section_t section = {config, name};
    char path[128];

    /* The environment can replace the configured directories, for a build that is not installed. */
    const char *directories = getenv ("TXC_PLUGIN_PATH");
    if (!directories || !*directories)
        directories = config_string (config, "agent/plugins");

    copy_text (self->target.name, sizeof self->target.name, name);
    copy_text (self->target.instance, sizeof self->target.instance, config_string (config, "agent/name"));
    self->target.keeps_cluster = agentd_config_keeps_cluster (config);
    const char *plugin = config_string (config, s_path (&section, "plugin", path));
    int rc = module_load (&self->module, directories, plugin, error);
    self->target.plugin = self->module.plugin;
    if (rc == TXC_OK)
        rc = s_check_keys (&section, self->module.plugin, error);
    if (rc == TXC_OK)
        rc = s_read_commit_keys (&self->target, &section, error);
    if (rc == TXC_OK) {
        txc_rm_error_t rm_error = {0};
        txc_rm_status_t status =
            self->module.plugin->connection->open (name, s_value, &section, &self->target.rm, &rm_error);
        if (status != TXC_RM_OK)
            rc = error_set (error, TXC_ECONFIG, "rm/%s: %.200s", name, rm_error.text);
    }

    if (rc == TXC_OK)
        rc = s_read_accounts (&self->target, &section, error);
    if (rc == TXC_OK)
        s_read_limits (self, &section);
    else
        s_close (self);
    return rc;
}

static bool s_are_neighbours (const target_t *one, const target_t *other)
{
    const txc_rm_server_t *server = one->plugin->server;
    return server && one->plugin == other->plugin &&
           strcmp (server->address (one->rm), server->address (other->rm)) == 0;
}

static void s_find_neighbours (served_list_t *self)
{
    for (uint32_t i = 0; i < self->n; i++) {
        served_t *rm = &self->items[i];
        rm->first_neighbour = (uint8_t) i;
        for (uint32_t k = 0; k < self->n; k++) {
            if (k == i || !s_are_neighbours (&rm->target, &self->items[k].target))
                continue;

            rm->target.n_neighbours++;
            if (k < rm->first_neighbour)
                rm->first_neighbour = (uint8_t) k;
        }

        /* One database can use the whole budget of its server.  The extra workers are for nested
         * transactions.
         */
        uint32_t n_shares = rm->target.shares_connections ? rm->target.n_neighbours + 1 : 1;
        uint32_t extra = n_shares > 1 ? ADMISSION_SHARED_EXTRA : 1;
        rm->target.branch_workers = n_shares * rm->target.connections + ADMISSION_DEPTH_MAX * extra;
    }
}

int served_open (served_list_t *self, const config_t *config, errinfo_t *error)
{
    memset (self, 0, sizeof *self);
    int rc = TXC_OK;
    const char *name;
    for (size_t i = 0; rc == TXC_OK && (name = config_child (config, "rm", i)); i++) {
        if (self->n == RMS_MAX)
            rc = error_set (error, TXC_ECONFIG, "an agent serves at most %d resource managers", RMS_MAX);
        else if (!name_is_valid (name))
            rc = error_set (error, TXC_ECONFIG,
                            "rm/%.64s: a name must have 1 to %d characters of a-z, 0-9, '_' and '-'", name,
                            RM_NAME_MAX);
        else
            rc = s_open (&self->items[self->n], config, name, error);
        if (rc == TXC_OK)
            self->n++;
    }

    if (rc == TXC_OK && self->n == 0)
        rc = error_set (error, TXC_ECONFIG, "no resource manager is configured: add a section below 'rm'");
    if (rc == TXC_OK)
        s_find_neighbours (self);
    else
        served_close (self);
    return rc;
}

void served_close (served_list_t *self)
{
    while (self->n > 0)
        s_close (&self->items[--self->n]);
}

const char *agentd_config_endpoint (const config_t *config)
{
    const char *advertised = config_string (config, "agent/advertise");
    if (advertised)
        return advertised;

    const char *first = config_nth (config, "agent/listen", 0);
    return first ? first : DEFAULT_BIND;
}

bool agentd_config_keeps_cluster (const config_t *config)
{
    const char *cluster = config_string (config, "agent/cluster");
    return cluster && strcmp (cluster, "first") == 0;
}
