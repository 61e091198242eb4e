/* SPDX-License-Identifier: Apache-2.0 */
/* client_file.h - client.cfg, which tells a program or a tool the coordinator's endpoints and its own key. */
#ifndef CONFIG_CLIENT_FILE_H
#define CONFIG_CLIENT_FILE_H

#include "config/settings.h"

/* Returns the path in $TXCOORD_CONFIG, or NULL if the variable is not set or empty. */
const char *client_file_named (void);

/* Reads such a file, whose keys are "coordinator", "key" and "keyring".  As config_load. */
config_t *client_file_load (const char *path, errinfo_t *error);

/* Returns the endpoints of the file, or else those of $TXCOORD, or NULL.  The file counts first, so that a
 * variable which was left in the shell cannot lead to another cluster.  `file` may be NULL. */
const char *client_file_endpoints (const config_t *file);

#endif
