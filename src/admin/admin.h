/* SPDX-License-Identifier: Apache-2.0 */
/* admin.h - sends the requests of the tools to daemons, as ADMIN messages with JSON bodies. */
#ifndef ADMIN_ADMIN_H
#define ADMIN_ADMIN_H

#include "core/protocol/message.h"
#include "status/answers.h"

/* Makes a request that has only the name of a command. */
json_t *admin_request (const char *command);

/* The user of a console, for whom txgate asks. */
typedef struct admin_viewer {
    const char *key, *keyring; /* the files with which to ask; NULL: those of this process */
    const char *rms; /* the databases whose values the user may see, with commas between them; NULL: all */
} admin_viewer_t;

/* Asks the daemons at `endpoints` (separated by commas) until one answers, and follows a redirection to the
 * leader, all within timeout_ms.  A request without an answer is sent again only if it has a "request_id",
 * because otherwise the command could run twice.  The function takes ownership of the request.
 *
 * Returns the answer as the struct of the table `fields`.  The struct belongs to the region.  On failure,
 * returns NULL, and sets *error to the code of the daemon's refusal, or to one of these:
 *
 *   TXC_ECONFIG                     an endpoint is not valid
 *   TXC_ECONN                       no daemon has answered
 *   TXC_EPERM                       a keyring lacks our key
 *   TXC_ENOTLEADER, TXC_ENOTREADY   no leader is ready
 *   TXC_EPROTO                      the answer is not JSON, or lacks a field of the table
 */
void *admin_ask (const char *endpoints, json_t *request, fields_t fields, uint32_t timeout_ms,
                 region_t *region, errinfo_t *error);

/* Does the same for a viewer.  NULL stands for this process, here and below. */
void *admin_ask_for (const admin_viewer_t *viewer, const char *endpoints, json_t *request, fields_t fields,
                     uint32_t timeout_ms, region_t *region, errinfo_t *error);

/* Asks as admin_ask does, but returns a successful answer as it came.  This is for a caller that passes the
 * answer on, or that does not know its table in advance. */
json_t *admin_ask_json (const char *endpoints, json_t *request, uint32_t timeout_ms, region_t *region,
                        errinfo_t *error);

/* Converts such an answer as admin_ask does. */
void *admin_read (const json_t *answer, fields_t fields, region_t *region, errinfo_t *error);

typedef enum admin_reply_kind {
    REPLY_NONE,      /* the daemon has not answered in time */
    REPLY_REFUSAL,   /* the daemon has refused, or a key has prevented the request */
    REPLY_MALFORMED, /* a field of the answer is absent or wrong */
    REPLY_VALID
} admin_reply_kind_t;

typedef struct admin_reply {
    admin_reply_kind_t kind;
    void *answer;            /* the struct of a valid reply; otherwise NULL */
    const char *refusal;     /* the reason of a refusal; otherwise NULL */
    const char *wrong_field; /* the path of the wrong field of a malformed reply; otherwise NULL */
} admin_reply_t;

/* Sends the request to all these endpoints at the same time, to at most AGENTS_MAX, and waits for at most
 * timeout_ms.  Takes ownership of the request.  Returns one reply for each endpoint, in the region. */
admin_reply_t *admin_ask_all (field_texts_t endpoints, json_t *request, fields_t fields, uint32_t timeout_ms,
                              region_t *region);
admin_reply_t *admin_ask_all_for (const admin_viewer_t *viewer, field_texts_t endpoints, json_t *request,
                                  fields_t fields, uint32_t timeout_ms, region_t *region);

/* Sets *error for an answer that lacks this field, and returns TXC_EPROTO. */
int admin_refuse_field (const char *wrong_field, errinfo_t *error);

#endif
