/*
 * admin.h - asking a daemon, as the tools do: ADMIN messages with JSON bodies.
 */
#ifndef TOOLS_ADMIN_H
#define TOOLS_ADMIN_H

#include <jansson.h>

#include "core/common/message.h"

/* Asks the daemons at endpoints (a list with commas) until one answers, and follows a replica that does not
 * lead to the one that does; all within timeout_ms.  The answer is the caller's.  NULL on failure, told in
 * *error: TXC_ECONFIG, no such endpoint; TXC_ECONN, nobody answered; TXC_ENOTLEADER, TXC_ENOTREADY, nobody
 * leads; TXC_EPROTO, no JSON; otherwise what the daemon said when its answer had no "ok":true. */
json_t *tool_admin_ask (const char *endpoints, const json_t *request, uint32_t timeout_ms, errinfo_t *error);

/* Asks all in list at once, at most AGENTS_MAX, each at its member "endpoint".  Returns their answers in the
 * same order, which are the caller's; null where no good one came within timeout_ms. */
json_t *tool_admin_ask_all (const json_t *list, const json_t *request, uint32_t timeout_ms);

/* The same, but a refusal is returned, too: it has no "ok":true.  If a key problem prevents the request, the
 * answer is a refusal with the reason. */
json_t *tool_admin_hear_all (const json_t *list, const json_t *request, uint32_t timeout_ms);

/* A member of an answer, with what it is when it is missing or of another type. */
const char *tool_admin_text (const json_t *object, const char *key);   /* "" */
long long tool_admin_int (const json_t *object, const char *key);      /* 0 */
bool tool_admin_bool (const json_t *object, const char *key);          /* false */
const json_t *tool_admin_list (const json_t *object, const char *key); /* NULL, an array of no elements */

#endif
