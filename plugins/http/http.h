/* SPDX-License-Identifier: Apache-2.0 */
/* http.h - the internal interface of the plugin for HTTP services.
 *
 * doc/guide/services.md describes the requests and the duties of a service. */
#ifndef PLUGINS_HTTP_H
#define PLUGINS_HTTP_H

#include <curl/curl.h>
#include <jansson.h>

#include <txcoord/txc_rm.h>

#include "base/bounds.h"

struct txc_rm {
    char *url;                                      /* without a slash at its end */
    char *token_file, *ssl_ca, *ssl_cert, *ssl_key; /* NULL: none */
    long timeout_ms;                                /* of one request */
};

/* A connection holds no state of the service, because libcurl connects again whenever it must. */
struct txc_rm_conn {
    const txc_rm_t *rm;
    CURL *curl;
    char branch[130];                       /* GTRID:BQUAL, of the next try */
    char traceparent[TRACEPARENT_SIZE + 1]; /* of the next try; "": none */
};

typedef struct http_answer {
    long status;  /* 0: there was no answer */
    json_t *body; /* NULL: it is not JSON */
} http_answer_t;

/* Sends a request for the path below the service's URL.  traceparent: NULL or "" if there is none.  body:
 * NULL, or JSON, which is freed.  Returns the answer, whose body is the caller's.  error always gets the text
 * for the case that the answer is useless. */
http_answer_t http_request (txc_rm_conn_t *conn, const char *method, const char *path,
                            const char *traceparent, json_t *body, txc_rm_error_t *error);

/* Fills error in, and returns status. */
txc_rm_status_t http_fail (txc_rm_error_t *error, txc_rm_status_t status, int code, const char *format, ...)
    __attribute__ ((format (printf, 4, 5)));

#endif
