/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord-tx/settings.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "config/client_file.h"

#define DEFAULT_FILE SYSCONF_DIR "/tx.cfg"
#define ISOLATIONS   "default|read_committed|repeatable_read|serializable"

static const config_key_t s_keys[] = {
    {.path = "coordinator", .type = KEY_STRING, .fallback = "ipc:///run/txcoord/socket"},
    {.path = "key", .type = KEY_STRING},
    {.path = "keyring", .type = KEY_STRING},
    {.path = "mode", .type = KEY_CHOICE, .fallback = "2pc", .help = "2pc|3pc"},
    {.path = "isolation", .type = KEY_CHOICE, .fallback = "default", .help = ISOLATIONS},
    {.path = "connect_timeout", .type = KEY_DURATION, .fallback = "5s", .min = 1, .max = 3600000},
    {.path = "outcome_wait", .type = KEY_DURATION, .fallback = "60s", .min = 1, .max = 86400000},
    {.path = "rm/?/kind",
     .type = KEY_NAME,
     .flags = KEY_REQUIRED,
     .help = "pgsql, mysql, xa, or the kind of another driver"},
    {.path = "rm/?/conninfo", .type = KEY_STRING},
    {.path = "rm/?/host", .type = KEY_STRING},
    {.path = "rm/?/port", .type = KEY_INT, .min = 1, .max = 65535},
    {.path = "rm/?/socket", .type = KEY_STRING},
    {.path = "rm/?/user", .type = KEY_STRING},
    {.path = "rm/?/password_file", .type = KEY_STRING},
    {.path = "rm/?/database", .type = KEY_STRING},
    {.path = "rm/?/default_file", .type = KEY_STRING},
    {.path = "rm/?/default_group", .type = KEY_STRING},
    {.path = "rm/?/switch", .type = KEY_STRING},
    {.path = "rm/?/symbol", .type = KEY_STRING},
    {.path = "rm/?/open_info", .type = KEY_STRING},
    {.path = "rm/?/close_info", .type = KEY_STRING},
    {.path = "rm/?/info", .type = KEY_STRING},
    {0}};

/* The keys that each kind of resource manager allows, and those that it requires. */
static const struct {
    const char *kind;
    const char *keys, *required[3];
} s_kinds[] = {
    {"pgsql", "conninfo", {"conninfo"}},
    {"mysql", "host port socket user password_file database default_file default_group", {NULL}},
    {XO_KIND_XA, "switch symbol open_info close_info", {"switch", "symbol"}},
    {NULL, "info", {NULL}}, /* any other */
};

/* Converts one of the words of ISOLATIONS. */
static txc_isolation_t s_isolation (const char *word)
{
    if (strcmp (word, "read_committed") == 0)
        return TXC_ISOLATION_READ_COMMITTED;
    if (strcmp (word, "repeatable_read") == 0)
        return TXC_ISOLATION_REPEATABLE_READ;
    if (strcmp (word, "serializable") == 0)
        return TXC_ISOLATION_SERIALIZABLE;
    return TXC_ISOLATION_DEFAULT;
}

/* --- resource managers ---------------------------------------------------------------- */

static const char *s_path (const char *rm, const char *key, char path[128])
{
    snprintf (path, 128, "rm/%.31s/%.64s", rm, key);
    return path;
}

static const char *s_text (const config_t *config, const char *rm, const char *key)
{
    char path[128];
    return config_string (config, s_path (rm, key, path));
}

/* Checks that the section has all keys that its kind requires, and no key of another kind. */
static int s_check (const config_t *config, const char *rm, const char *kind, errinfo_t *error)
{
    char section[64], path[128];
    const char *key;
    unsigned k = 0;
    while (s_kinds[k].kind && strcmp (s_kinds[k].kind, kind) != 0)
        k++;

    snprintf (section, sizeof section, "rm/%.31s", rm);
    for (size_t i = 0; (key = config_child (config, section, i)) != NULL; i++)
        if (strcmp (key, "kind") != 0 && !words_have (s_kinds[k].keys, " ", key))
            return error_set (error, TXC_ECONFIG,
                              "rm/%.31s/%.31s (line %u): unknown key for the kind '%.31s'", rm, key,
                              config_line (config, s_path (rm, key, path)), kind);

    for (const char *const *one = s_kinds[k].required; *one; one++)
        if (!s_text (config, rm, *one))
            return error_set (error, TXC_ECONFIG, "rm/%.31s (line %u): the kind '%.31s' needs the key '%s'",
                              rm, config_line (config, section), kind, *one);
    return TXC_OK;
}

static void s_fill (txc_xopen_rm_t *rm, const config_t *config, const xo_config_t *self)
{
    char path[128];
    rm->isolation = self->isolation;
    rm->connect_timeout_ms = self->connect_timeout_ms;
    rm->conninfo = s_text (config, rm->name, "conninfo");
    rm->host = s_text (config, rm->name, "host");
    rm->port = (uint32_t) config_int (config, s_path (rm->name, "port", path));
    rm->socket = s_text (config, rm->name, "socket");
    rm->user = s_text (config, rm->name, "user");
    rm->password_file = s_text (config, rm->name, "password_file");
    rm->database = s_text (config, rm->name, "database");
    rm->default_file = s_text (config, rm->name, "default_file");
    rm->default_group = s_text (config, rm->name, "default_group");
    rm->shared_object = s_text (config, rm->name, "switch");
    rm->symbol = s_text (config, rm->name, "symbol");
    rm->open_info = s_text (config, rm->name, "open_info");
    rm->close_info = s_text (config, rm->name, "close_info");
    rm->info = s_text (config, rm->name, "info");
}

static int s_rms (xo_config_t *self, errinfo_t *error)
{
    const char *name;
    for (; (name = config_child (self->file, "rm", self->n_rms)) != NULL; self->n_rms++) {
        if (self->n_rms == BRANCHES_MAX)
            return error_set (error, TXC_ECONFIG, "rm: a transaction has at most %d branches", BRANCHES_MAX);
        txc_xopen_rm_t *rm = &self->rms[self->n_rms];
        rm->name = name;
        rm->kind = s_text (self->file, name, "kind");
        int rc = s_check (self->file, name, rm->kind, error);
        if (rc != TXC_OK)
            return rc;
        s_fill (rm, self->file, self);
    }

    if (self->n_rms > 0 && self->mode != TXC_MODE_2PC)
        return error_set (error, TXC_ECONFIG,
                          "set mode = 2pc, or remove the section rm: only two-phase commit can use the "
                          "program's own connections");
    return TXC_OK;
}

/* --- the file ---------------------------------------------------------------------------- */

static void s_take (xo_config_t *self, const config_t *config)
{
    self->coordinator = mem_strdup (config_string (config, "coordinator"));
    self->mode = (txc_mode_t) (mode_of_name (config_string (config, "mode")) - MODE_2PC);
    self->isolation = s_isolation (config_string (config, "isolation"));
    self->connect_timeout_ms = (uint32_t) config_int (config, "connect_timeout");
    self->outcome_wait_ms = (uint32_t) config_int (config, "outcome_wait");
}

static void s_defaults (xo_config_t *self)
{
    self->coordinator = mem_strdup (s_keys[0].fallback);
    self->connect_timeout_ms = 5000;
    self->outcome_wait_ms = 60000;
}

static int s_follow_environment (xo_config_t *self, errinfo_t *error)
{
    config_t *client_file = NULL;
    if (client_file_named() && !(client_file = client_file_load (client_file_named(), error)))
        return error->code;

    const char *endpoints = client_file_endpoints (client_file);
    if (endpoints) {
        free (self->coordinator);
        self->coordinator = mem_strdup (endpoints);
    }
    config_destroy (&client_file);
    return TXC_OK;
}

int xo_config_load (xo_config_t *self, errinfo_t *error)
{
    memset (self, 0, sizeof *self);
    const char *file = getenv (XO_CONFIG_VARIABLE);
    bool named = file && *file;
    if (!named && access (DEFAULT_FILE, F_OK) != 0)
        s_defaults (self);
    else {
        self->file = config_load (named ? file : DEFAULT_FILE, s_keys, error);
        if (!self->file)
            return error->code;
        s_take (self, self->file);
        int rc = s_rms (self, error);
        if (rc != TXC_OK) {
            xo_config_fini (self);
            return rc;
        }
    }

    int rc = s_follow_environment (self, error);
    if (rc != TXC_OK)
        xo_config_fini (self);
    return rc;
}

void xo_config_fini (xo_config_t *self)
{
    free (self->coordinator);
    config_destroy (&self->file);
    memset (self, 0, sizeof *self);
}

const txc_xopen_rm_t *xo_config_rm (const xo_config_t *self, const char *name)
{
    for (size_t i = 0; name && i < self->n_rms; i++)
        if (strcmp (self->rms[i].name, name) == 0)
            return &self->rms[i];
    return NULL;
}
