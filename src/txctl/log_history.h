/* SPDX-License-Identifier: Apache-2.0 */
/* log_history.h - reads the decisions of a group from the logs of its replicas, in the order of slots.
 *
 * A log also holds values that its replica accepted and that were never chosen.  Only the replica's rules can
 * tell the chosen and valid values from the others, so each log is replayed through
 * core/coordinator/replica.h. */
#ifndef TXCTL_LOG_HISTORY_H
#define TXCTL_LOG_HISTORY_H

#include <jansson.h>
#include <stddef.h>

#include "core/protocol/message.h"

/* Returns the decisions of the logs in these directories, by slot: commits, aborts, heuristic outcomes, new
 * leaders, new members, and requests about entries and locks.  The result is an array of objects in the form
 * of tool_dump_value, which the caller releases.  The logs may be in use.  stderr gets a line for each range
 * of slots that a log no longer has.
 *
 * Returns NULL after an error: TXC_EFOREIGN if a log belongs to another group or contradicts an earlier log;
 * TXC_ENOTREADY if segments were recycled during every attempt; or an error of log_dump. */
json_t *tool_history_read (int n, char *const *directories, errinfo_t *error);

#endif
