/* SPDX-License-Identifier: Apache-2.0 */
/* logins.h - txagent --check-logins: finds out whether the agent could serve its databases. */
#ifndef TXAGENT_LOGINS_H
#define TXAGENT_LOGINS_H

#include "txagent/agentd_config.h"

/* The worst result counts, and a later one is worse. */
typedef enum logins_result {
    LOGINS_PASSED, /* also if a server does not answer */
    LOGINS_UNSAFE, /* the agent would refuse new transactions */
    LOGINS_REFUSED /* a server refuses an account */
} logins_result_t;

/* Logs in to the resource managers with these names, which commas separate, and examines their servers.
 * Reports each failure. */
logins_result_t logins_check (const served_list_t *served, const config_t *config, const char *names);

#endif
