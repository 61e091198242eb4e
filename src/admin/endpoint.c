/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "admin/endpoint.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "config/settings.h"

static const config_key_t s_keys[] = {{.path = "coordinator", .type = KEY_STRING},
                                      {.path = "key", .type = KEY_STRING},
                                      {.path = "keyring", .type = KEY_STRING},
                                      {0}};

static bool s_is_file_named (void)
{
    const char *named = getenv ("TXCOORD_CONFIG");
    return named && *named;
}

/* Returns NULL if there is no file.  A file that the user has named must exist. */
static const char *s_file (void)
{
    static const char installed[] = SYSCONF_DIR "/" TOOL_CONFIG_FILE;
    if (s_is_file_named())
        return getenv ("TXCOORD_CONFIG");
    return access (installed, F_OK) == 0 ? installed : NULL;
}

/* The endpoint of `txcoord dev` is only suggested, because its file may have come with a foreign checkout. */
static char *s_default (errinfo_t *error)
{
    const char *socket_path = &TOOL_DEFAULT_ENDPOINT[strlen ("ipc://")];
    bool is_missing = access (socket_path, F_OK) != 0 && errno == ENOENT;
    if (!is_missing || access (".txcoord/endpoint", F_OK) != 0)
        return mem_strdup (TOOL_DEFAULT_ENDPOINT);

    error_set (error, TXC_ECONN,
               "there is no coordinator at " TOOL_DEFAULT_ENDPOINT
               ". To reach txcoord dev, first run: export TXCOORD=$(cat .txcoord/endpoint)");
    return NULL;
}

char *tool_endpoint_choose (const char *option, errinfo_t *error)
{
    if (option && *option)
        return mem_strdup (option);

    const char *variable = getenv ("TXCOORD");
    bool has_variable = variable && *variable;
    if (has_variable && !s_is_file_named())
        return mem_strdup (variable);
    if (!s_file())
        return s_default (error);

    config_t *config = config_load (s_file(), s_keys, error);
    if (!config)
        return NULL;

    const char *listed = config_string (config, "coordinator");
    const char *fallback = has_variable ? variable : TOOL_DEFAULT_ENDPOINT;
    char *endpoints = mem_strdup (listed ? listed : fallback);
    config_destroy (&config);
    return endpoints;
}

int tool_endpoint_keys (errinfo_t *error)
{
    if (!s_file())
        return TXC_OK;
    config_t *config = config_load (s_file(), s_keys, error);
    if (!config)
        return error->code;

    const char *key = config_string (config, "key"), *keyring = config_string (config, "keyring");
    if (key)
        setenv ("TXCOORD_KEY", key, 0);
    if (keyring)
        setenv ("TXCOORD_KEYRING", keyring, 0);
    config_destroy (&config);
    return TXC_OK;
}
