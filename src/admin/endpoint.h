/* SPDX-License-Identifier: Apache-2.0 */
/* endpoint.h - finds the coordinator's endpoints and the key files for a tool. */
#ifndef ADMIN_ENDPOINT_H
#define ADMIN_ENDPOINT_H

#include "core/protocol/message.h"

#define TOOL_CONFIG_FILE      "client.cfg"
#define TOOL_DEFAULT_ENDPOINT "ipc:///run/txcoord/socket"

/* Returns the list of endpoints from the first of these that has one: `option` (--coordinator, may be NULL),
 * the file $TXCOORD_CONFIG, $TXCOORD, client.cfg in the system's configuration directory, and the default.
 * The caller frees the list.  Returns NULL with *error set on failure. */
char *tool_endpoint_choose (const char *option, errinfo_t *error);

/* Sets $TXCOORD_KEY and $TXCOORD_KEYRING to the values of "key" and "keyring" in client.cfg, unless they are
 * set. The library and admin_ask read them.  TXC_OK, or an error with *error set. */
int tool_endpoint_keys (errinfo_t *error);

#endif
