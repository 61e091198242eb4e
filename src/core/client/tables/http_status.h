/* SPDX-License-Identifier: Apache-2.0 */
/* http_status.h - what the status of a response means for a call between services. */
#ifndef CORE_CLIENT_TABLES_HTTP_STATUS_H
#define CORE_CLIENT_TABLES_HTTP_STATUS_H

enum { HTTP_NO_RESPONSE = 0 };

typedef enum http_verdict {
    HTTP_SUCCESS,
    HTTP_FOUND_NOTHING, /* the usual answer of a look-up: a success, unless the service has written */
    HTTP_FAILURE        /* also without a response */
} http_verdict_t;

bool http_is_redirect (int status);

/* is_lookup: the method is GET or HEAD. */
http_verdict_t http_verdict (bool is_lookup, int status);

/* See txc_response_status. */
int http_status_after (int status, int code);

#endif
