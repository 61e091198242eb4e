/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "config/client_file.h"

#include <stdlib.h>

static const config_key_t s_keys[] = {{.path = "coordinator", .type = KEY_STRING},
                                      {.path = "key", .type = KEY_STRING},
                                      {.path = "keyring", .type = KEY_STRING},
                                      {0}};

/* A set-user-ID program must not take settings from its caller. */
static const char *s_variable (const char *name)
{
    const char *value = secure_getenv (name);
    return value && *value ? value : NULL;
}

const char *client_file_named (void)
{
    return s_variable ("TXCOORD_CONFIG");
}

config_t *client_file_load (const char *path, errinfo_t *error)
{
    return config_load (path, s_keys, error);
}

const char *client_file_endpoints (const config_t *file)
{
    const char *listed = file ? config_string (file, "coordinator") : NULL;
    return listed ? listed : s_variable ("TXCOORD");
}
