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

typedef struct tool_history tool_history_t;

tool_history_t *tool_history_new (void);
void tool_history_destroy (tool_history_t **self_p);

/* Adds the decisions of one log: commits, aborts, heuristic outcomes, new leaders, new members, and requests
 * about entries and locks.  The log may be in use.  `note` gets a line of text for each range of slots that
 * the log no longer has.  Returns TXC_OK; TXC_EFOREIGN if the log belongs to another group or contradicts an
 * earlier log; TXC_ENOTREADY if segments were recycled during every attempt; or an error of log_dump. */
int tool_history_add (tool_history_t *self, const char *directory, void (*note) (void *arg, const char *text),
                      void *arg, errinfo_t *error);

/* Returns the n-th decision by slot, in the form of tool_dump_value, or NULL if there are no more.  The
 * object is valid until the next call of tool_history_add. */
const json_t *tool_history_nth (tool_history_t *self, size_t n);

#endif
