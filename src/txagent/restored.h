/* SPDX-License-Identifier: Apache-2.0 */
/*
 * restored.h - txagent --restored-to: rolls back the branches that were prepared at a restore point.
 *
 * No such branch had committed anywhere at the point.  But the coordinator's log can have its later commit,
 * which an agent would carry out in this database alone.
 */
#ifndef TXAGENT_RESTORED_H
#define TXAGENT_RESTORED_H

#include "txagent/agentd_config.h"

/* path: the JSON of txctl restore-point or txctl dump; "-" for standard input.  Prints what it does.  Changes
 * nothing unless all of the point's databases in `served` pass the checks.  TXC_OK, or an error. */
int restored_roll_back (const served_list_t *served, const char *path, errinfo_t *error);

#endif
