/* SPDX-License-Identifier: Apache-2.0 */
/* request.c - one request to a service, with libcurl. */
#include "config.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/cut.h"
#include "http.h"
#include "dialect/exact_json.h"
#include "os/secret.h"

enum { ANSWER_MAX = 1 << 20, URL_SIZE = 1024 };

txc_rm_status_t http_fail (txc_rm_error_t *error, txc_rm_status_t status, int code, const char *format, ...)
{
    va_list args;
    *error = (txc_rm_error_t){.code = code};

    va_start (args, format);
    cut_vformat (error->text, sizeof error->text, format, args);
    va_end (args);
    return status;
}

static size_t s_collect (char *bytes, size_t one, size_t size, void *arg)
{
    buffer_t *answer = arg;
    (void) one;
    if (answer->size + size > ANSWER_MAX)
        return 0;
    buffer_add (answer, bytes, size);
    return size;
}

/* The file is read for each request, so that a token can be replaced while the agent runs.  Returns NULL, or
 * why it cannot be read. */
static const char *s_set_token (txc_rm_conn_t *conn)
{
    char token[SECRET_SIZE];
    const char *why = secret_read_line (conn->rm->token_file, token);

    curl_easy_setopt (conn->curl, CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
    curl_easy_setopt (conn->curl, CURLOPT_XOAUTH2_BEARER, token);
    explicit_bzero (token, sizeof token);
    return why;
}

/* Only the configuration says which host is called: redirects are not followed, and no proxy is taken from
 * the environment. */
static void s_set_options (txc_rm_conn_t *conn)
{
    const txc_rm_t *rm = conn->rm;
    curl_easy_setopt (conn->curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt (conn->curl, CURLOPT_PROXY, "");
    curl_easy_setopt (conn->curl, CURLOPT_TIMEOUT_MS, rm->timeout_ms);
    curl_easy_setopt (conn->curl, CURLOPT_USERAGENT, "txagent/" PACKAGE_VERSION);
    curl_easy_setopt (conn->curl, CURLOPT_WRITEFUNCTION, s_collect);
    curl_easy_setopt (conn->curl, CURLOPT_SSLCERT, rm->ssl_cert);
    curl_easy_setopt (conn->curl, CURLOPT_SSLKEY, rm->ssl_key);
    if (rm->ssl_ca) {
        curl_easy_setopt (conn->curl, CURLOPT_CAINFO, rm->ssl_ca);
        curl_easy_setopt (conn->curl, CURLOPT_CAPATH, NULL);
    }
}

http_answer_t http_request (txc_rm_conn_t *conn, const char *method, const char *path,
                            const char *traceparent, json_t *body, txc_rm_error_t *error)
{
    char url[URL_SIZE], reason[CURL_ERROR_SIZE] = "";
    char *text = body ? exact_json (body) : NULL;
    http_answer_t answer = {0};
    buffer_t received = {0};
    struct curl_slist *headers = curl_slist_append (NULL, "Cache-Control: no-cache");

    json_decref (body);
    snprintf (url, sizeof url, "%s%s", conn->rm->url, path);
    curl_easy_reset (conn->curl); /* keeps its connection */
    s_set_options (conn);

    if (traceparent && traceparent[0]) {
        char header[sizeof "traceparent: " + TRACEPARENT_SIZE];
        snprintf (header, sizeof header, "traceparent: %s", traceparent);
        curl_slist_append (headers, header); /* makes a copy */
    }

    if (text) {
        curl_slist_append (headers, "Content-Type: application/json");
        curl_slist_append (headers, "Expect:");
        curl_easy_setopt (conn->curl, CURLOPT_POSTFIELDS, text);
    }

    curl_easy_setopt (conn->curl, CURLOPT_URL, url);
    curl_easy_setopt (conn->curl, CURLOPT_CUSTOMREQUEST, method);
    curl_easy_setopt (conn->curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt (conn->curl, CURLOPT_ERRORBUFFER, reason);
    curl_easy_setopt (conn->curl, CURLOPT_WRITEDATA, &received);

    const char *no_token = conn->rm->token_file ? s_set_token (conn) : NULL;
    CURLcode rc = no_token ? CURLE_READ_ERROR : curl_easy_perform (conn->curl);
    if (no_token)
        http_fail (error, TXC_RM_LOST, TXC_ECONFIG, "token_file %s: %s", CUT (conn->rm->token_file, 120),
                   no_token);
    else if (rc == CURLE_WRITE_ERROR)
        http_fail (error, TXC_RM_LOST, TXC_ELIMIT, "the service's answer is larger than 1 MiB");
    else if (rc != CURLE_OK)
        http_fail (error, TXC_RM_LOST, TXC_ERMFAIL, "the service does not answer: %s",
                   CUT (reason[0] ? reason : curl_easy_strerror (rc), 200));
    else {
        curl_easy_getinfo (conn->curl, CURLINFO_RESPONSE_CODE, &answer.status);
        answer.body = json_loadb ((const char *) received.bytes, received.size,
                                  JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, NULL);

        /* The caller reports this error if it does not accept the answer. */
        http_fail (error, TXC_RM_LOST, TXC_ERMFAIL,
                   "the service answered %s %s with status %ld, not as doc/guide/services.md requires",
                   method, CUT (path, 170), answer.status);
    }

    curl_easy_reset (conn->curl); /* the handle points to the memory that is freed below */
    curl_slist_free_all (headers);
    free (received.bytes);
    free (text);
    return answer;
}
