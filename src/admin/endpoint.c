/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "admin/endpoint.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "config/client_file.h"

/* Returns NULL if there is no file.  A file that the user has named must exist. */
static const char *s_file (void)
{
    static const char installed[] = SYSCONF_DIR "/" TOOL_CONFIG_FILE;
    if (client_file_named())
        return client_file_named();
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

    const char *variable = client_file_endpoints (NULL);
    if (variable && !client_file_named())
        return mem_strdup (variable);
    if (!s_file())
        return s_default (error);

    config_t *config = client_file_load (s_file(), error);
    if (!config)
        return NULL;

    const char *found = client_file_endpoints (config);
    char *endpoints = mem_strdup (found ? found : TOOL_DEFAULT_ENDPOINT);
    config_destroy (&config);
    return endpoints;
}

int tool_endpoint_keys (errinfo_t *error)
{
    if (!s_file())
        return TXC_OK;
    config_t *config = client_file_load (s_file(), error);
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
