/* SPDX-License-Identifier: Apache-2.0 */
/* logins.h - txagent --check-logins: tries the agent's accounts, without serving anything. */
#ifndef TXAGENT_LOGINS_H
#define TXAGENT_LOGINS_H

#include "txagent/agentd_config.h"

/* Logs in to the resource managers with these names, which commas separate, and reports each failure. Returns
 * false if a server refuses an account.  A server that does not answer refuses nothing. */
bool logins_check (const served_list_t *served, const char *names);

#endif
