/* SPDX-License-Identifier: Apache-2.0 */
/* admin.h - sends the requests of the tools to daemons, as ADMIN messages with JSON bodies. */
#ifndef ADMIN_ADMIN_H
#define ADMIN_ADMIN_H

#include <jansson.h>

#include "core/protocol/message.h"

/* Asks the daemons at endpoints (separated by commas) until one answers, and follows a redirection to the
 * leader, all within timeout_ms.  The caller owns the answer.  On failure, returns NULL and sets *error:
 * TXC_ECONFIG for an invalid endpoint; TXC_ECONN if no daemon answered; TXC_EPERM if a keyring lacks our key;
 * TXC_ENOTLEADER or TXC_ENOTREADY if no leader is ready; TXC_EPROTO if the answer is not JSON, or lacks a
 * field; or the daemon's own code if the answer lacks "ok":true.  A request without an answer is sent again
 * only if it has a "request_id", because otherwise the command could run twice. */
json_t *admin_ask (const char *endpoints, const json_t *request, uint32_t timeout_ms, errinfo_t *error);

/* Sends the request to the "endpoint" of every element of list at the same time, to at most AGENTS_MAX.
 * Returns an array of the answers in the same order, which the caller owns.  An element is null if no
 * successful answer came within timeout_ms. */
json_t *admin_ask_all (const json_t *list, const json_t *request, uint32_t timeout_ms);

/* The same, but a refusal is returned, too: it has no "ok":true.  If a key problem prevents the request, the
 * answer is a refusal with the reason. */
json_t *admin_hear_all (const json_t *list, const json_t *request, uint32_t timeout_ms);

/* These functions read a member of an answer.  Each returns the default in its comment if the member is
 * missing or has another type. */
const char *admin_text (const json_t *object, const char *key);   /* "" */
long long admin_int (const json_t *object, const char *key);      /* 0 */
bool admin_bool (const json_t *object, const char *key);          /* false */
const json_t *admin_list (const json_t *object, const char *key); /* NULL, an array of no elements */

#endif
