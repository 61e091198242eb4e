/* SPDX-License-Identifier: Apache-2.0 */
/*
 * switch.c - a service behind the plugin interface: a statement is a try, commit
 * is confirm, and rollback is cancel.  The try is also the prepare, so a branch has only one statement.
 *
 * Only an answer that names the branch and its state counts.  A status alone
 * may be that of a proxy.
 */
#include "config.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/cut.h"
#include "base/id.h"
#include "base/mem.h"
#include "http.h"
#include "dialect/exact_json.h"
#include "dialect/link.h"
#include "os/input.h"
#include "shared/numbers.h"

enum {
    XA_HEURRB = 6,
    XA_HEURCOM = 7,
    XA_HEURHAZ = 8,
    URL_MAX = 512,
    CALL_MAX = 64,
    PATH_SIZE = 256,
    CLOCK_SKEW_S = 60 /* by which the service's clock may be ahead of the agent's */
};

static const char *const s_keys[] = {"url", "timeout", "token_file", "ssl_ca", "ssl_cert", "ssl_key", NULL};

/* --- the resource manager ------------------------------------------------------------- */

static void s_close (txc_rm_t **rm_p)
{
    txc_rm_t *rm = *rm_p;
    *rm_p = NULL;
    free (rm->url);
    free (rm->token_file);
    free (rm->ssl_ca);
    free (rm->ssl_cert);
    free (rm->ssl_key);
    free (rm);
}

static void s_init (void)
{
    curl_global_init (CURL_GLOBAL_DEFAULT);
}

static char *s_copy (const char *text)
{
    return text ? mem_strdup (text) : NULL;
}

static bool s_is_url (const char *url)
{
    if (!url || strlen (url) > URL_MAX)
        return false;

    bool has_scheme = strncmp (url, "http://", 7) == 0 || strncmp (url, "https://", 8) == 0;
    return has_scheme && !strpbrk (url, "?#@ ");
}

/* libcurl would ignore these keys with http://, and a key file without its certificate. */
static txc_rm_status_t s_check_tls (const char *url, txc_rm_config_fn *config, void *arg,
                                    txc_rm_error_t *error)
{
    if ((config (arg, "ssl_ca") || config (arg, "ssl_cert")) && strncmp (url, "https://", 8) != 0)
        return http_fail (error, TXC_RM_ERROR, TXC_ECONFIG,
                          "ssl_ca and ssl_cert ask for TLS, but url begins with http://: write https://");
    if (config (arg, "ssl_key") && !config (arg, "ssl_cert"))
        return http_fail (error, TXC_RM_ERROR, TXC_ECONFIG, "ssl_key needs ssl_cert: set both, or neither");

    static const char *const files[] = {"ssl_ca", "ssl_cert", "ssl_key"};
    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        const char *why = input_check_pem (config (arg, files[i]));
        if (why)
            return http_fail (error, TXC_RM_ERROR, TXC_ECONFIG, "%s: %s", files[i], why);
    }

    if (link_is_exposed_url (url) && !config (arg, LINK_PLAIN_TEXT) && !link_environment_allows_plain_text())
        return http_fail (error, TXC_RM_ERROR, TXC_ECONFIG,
                          "url begins with http://, and " LINK_REFUSAL
                          ": write https://, or choose plain text with accept = " LINK_PLAIN_TEXT);
    return TXC_RM_OK;
}

static txc_rm_status_t s_open (const char *name, txc_rm_config_fn *config, void *arg, txc_rm_t **rm_p,
                               txc_rm_error_t *error)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    const char *url = config (arg, "url");
    uint32_t timeout_ms = 10000;
    const number_key_t numbers[] = {{"timeout", UNIT_MS, 100, 600000, &timeout_ms}, {0}};
    (void) name;

    if (!s_is_url (url))
        return http_fail (error, TXC_RM_ERROR, TXC_ECONFIG,
                          "url must be http://HOST/PATH or https://HOST/PATH, without a user or a query");
    if (!numbers_read (numbers, config, arg, error))
        return TXC_RM_ERROR;
    if (s_check_tls (url, config, arg, error) != TXC_RM_OK)
        return TXC_RM_ERROR;

    pthread_once (&once, s_init);
    txc_rm_t *rm = *rm_p = mem_alloc (sizeof *rm);
    *rm = (txc_rm_t){.url = mem_strdup (url),
                     .token_file = s_copy (config (arg, "token_file")),
                     .ssl_ca = s_copy (config (arg, "ssl_ca")),
                     .ssl_cert = s_copy (config (arg, "ssl_cert")),
                     .ssl_key = s_copy (config (arg, "ssl_key")),
                     .timeout_ms = timeout_ms};
    if (url[strlen (url) - 1] == '/')
        rm->url[strlen (url) - 1] = '\0';
    return TXC_RM_OK;
}

static txc_rm_status_t s_connect (txc_rm_t *rm, txc_rm_account_t account, txc_rm_conn_t **conn_p,
                                  txc_rm_error_t *error)
{
    (void) account; /* a service has one token for all requests */
    CURL *curl = curl_easy_init();
    if (!curl)
        return http_fail (error, TXC_RM_LOST, TXC_ERMFAIL, "libcurl cannot be initialized");

    *conn_p = mem_alloc (sizeof **conn_p);
    **conn_p = (txc_rm_conn_t){.rm = rm, .curl = curl};
    return TXC_RM_OK;
}

static void s_disconnect (txc_rm_conn_t **conn_p)
{
    curl_easy_cleanup ((*conn_p)->curl);
    free (*conn_p);
    *conn_p = NULL;
}

/* --- the state of a branch --------------------------------------------------------------- */

typedef enum state { NO_ANSWER, TRIED, CONFIRMED, CANCELLED, UNKNOWN } state_t;

static const char *s_text (const json_t *object, const char *key)
{
    const char *text = json_string_value (json_object_get (object, key));
    return text ? text : "";
}

static state_t s_state (const http_answer_t *answer, const char *branch)
{
    static const char *const names[] = {
        [TRIED] = "tried", [CONFIRMED] = "confirmed", [CANCELLED] = "cancelled", [UNKNOWN] = "unknown"};
    for (state_t state = TRIED; state <= UNKNOWN; state++)
        if (strcmp (s_text (answer->body, "branch"), branch) == 0 &&
            strcmp (s_text (answer->body, "state"), names[state]) == 0)
            return state;
    return NO_ANSWER;
}

/* Sends "confirm" or "cancel", and returns the state that the service answers. */
static state_t s_ask (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, const char *verb, txc_rm_error_t *error)
{
    char branch[sizeof conn->branch], path[PATH_SIZE];
    snprintf (branch, sizeof branch, "%s:%s", xid->gtrid, xid->bqual);
    snprintf (path, sizeof path, "/branches/%s/%s", branch, verb);

    http_answer_t answer = http_request (conn, "POST", path, xid->traceparent, json_object(), error);
    state_t state = s_state (&answer, branch);
    json_decref (answer.body);
    return state;
}

/* --- try -------------------------------------------------------------------------------------- */

static txc_rm_status_t s_start (txc_rm_conn_t *conn, const txc_rm_xid_t *xid,
                                const txc_rm_branch_options_t *options, txc_rm_error_t *error)
{
    (void) options, (void) error;
    snprintf (conn->branch, sizeof conn->branch, "%s:%s", xid->gtrid, xid->bqual);
    snprintf (conn->traceparent, sizeof conn->traceparent, "%s", xid->traceparent ? xid->traceparent : "");
    return TXC_RM_OK;
}

/* Returns the request for a try, or NULL with error set.  The statement is the name of the call, and its
 * parameter is the body. */
static json_t *s_try_request (const txc_rm_conn_t *conn, const txc_rm_statement_t *statement,
                              txc_rm_error_t *error)
{
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.";
    const txc_rm_param_t *param = statement->n_params == 1 ? statement->params : NULL;
    if (statement->size == 0 || statement->size > CALL_MAX ||
        strspn (statement->sql, allowed) != statement->size) {
        http_fail (error, TXC_RM_ERROR, TXC_EINVAL,
                   "a service takes the name of a call, not SQL: 1 to %d characters of A-Z a-z 0-9 _ - .",
                   CALL_MAX);
        return NULL;
    }

    json_t *body =
        param && param->value ? json_loadb (param->value, param->size, JSON_DECODE_ANY, NULL) : NULL;
    if (!body) {
        http_fail (error, TXC_RM_ERROR, TXC_EINVAL, "a call takes one parameter: its body, in JSON");
        return NULL;
    }

    json_int_t deadline = time (NULL) + conn->rm->timeout_ms / 1000 + CLOCK_SKEW_S;
    return json_pack ("{ss sI so}", "call", statement->sql, "deadline", deadline, "body", body);
}

/* Gives the result as one row with one column.  Returns false if it is too large. */
static bool s_give_result (const json_t *result, const txc_rm_sink_t *sink)
{
    char *text = exact_json (result ? result : json_null());
    size_t size = strlen (text);
    bool fits = sink->columns (sink->arg, 1, (const char *[]){"result"}, (const char *[]){"json"}) == 0 &&
                sink->row (sink->arg, 1, (const char *[]){text}, &size) == 0;

    if (fits)
        sink->done (sink->arg, -1, "");
    free (text);
    return fits;
}

/* Another try may succeed after 408 (the deadline had passed), 429 and 503. */
static txc_rm_status_t s_refused (const http_answer_t *answer, txc_rm_error_t *error)
{
    bool temporary = answer->status == 408 || answer->status == 429 || answer->status == 503;
    http_fail (error, TXC_RM_ERROR, temporary ? TXC_ERMFAIL : TXC_ERM, "the service refused the call: %s",
               CUT (s_text (answer->body, "reason"), 200));
    error->native = (int) answer->status;
    return TXC_RM_ERROR;
}

/* If the answer is LOST, the agent cancels the try. */
static txc_rm_status_t s_execute (txc_rm_conn_t *conn, int n, const txc_rm_statement_t *statements,
                                  const txc_rm_sink_t *sinks, int *n_done, txc_rm_status_t *prepare_status,
                                  txc_rm_error_t *error)
{
    char path[PATH_SIZE];
    *n_done = 0;
    if (n != 1 || !prepare_status)
        return http_fail (error, TXC_RM_ERROR, TXC_EINVAL, "a call must be the only statement of its branch");

    json_t *request = s_try_request (conn, statements, error);
    if (!request)
        return TXC_RM_ERROR;

    snprintf (path, sizeof path, "/branches/%s", conn->branch);
    http_answer_t answer = http_request (conn, "PUT", path, conn->traceparent, request, error);
    state_t state = s_state (&answer, conn->branch);

    txc_rm_status_t status = TXC_RM_LOST;
    if (state == CANCELLED)
        status = s_refused (&answer, error);
    else if (state == TRIED && s_give_result (json_object_get (answer.body, "result"), sinks))
        status = *prepare_status = TXC_RM_OK;
    else if (state == TRIED)
        http_fail (error, TXC_RM_LOST, TXC_ELIMIT, "the result is larger than the agent's result_size");

    *n_done = status == TXC_RM_OK;
    json_decref (answer.body);
    return status;
}

/* --- confirm and cancel: both can be repeated, so no answer means "try again" ------------------ */

static txc_rm_status_t s_heuristic (int kind, const char *text, txc_rm_error_t *error)
{
    http_fail (error, TXC_RM_HEURISTIC, TXC_ERM, "%s", text);
    error->native = kind;
    return TXC_RM_HEURISTIC;
}

/* The answer is never ABSENT, which the agent would take for a commit: a service has no markers. */
static txc_rm_status_t s_confirm (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error)
{
    switch (s_ask (conn, xid, "confirm", error)) {
    case CONFIRMED:
        return TXC_RM_OK;
    case CANCELLED:
        return s_heuristic (XA_HEURRB, "the service had cancelled the try by itself", error);
    case UNKNOWN:
        return s_heuristic (XA_HEURHAZ, "the service does not know the try", error);
    default:
        return TXC_RM_RETRY;
    }
}

/* The state "unknown" does not end the branch, because its try may still be on its way. */
static txc_rm_status_t s_cancel (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error)
{
    switch (s_ask (conn, xid, "cancel", error)) {
    case CANCELLED:
        return TXC_RM_OK;
    case CONFIRMED:
        return s_heuristic (XA_HEURCOM, "the service had confirmed the try by itself", error);
    default:
        return TXC_RM_RETRY;
    }
}

static txc_rm_status_t s_finish (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool commit,
                                 txc_rm_error_t *error)
{
    return commit ? s_confirm (conn, xid, error) : s_cancel (conn, xid, error);
}

static txc_rm_status_t s_list_prepared (txc_rm_conn_t *conn, txc_rm_found_fn *found, void *arg,
                                        txc_rm_error_t *error)
{
    http_answer_t answer = http_request (conn, "GET", "/branches", NULL, NULL, error);
    json_t *list = json_object_get (answer.body, "tried");
    bool valid = answer.status == 200 && json_is_array (list);

    for (size_t i = 0; valid && i < json_array_size (list); i++) {
        txc_rm_found_t branch = {.format_id = FORMAT_ID};
        const char *name = json_string_value (json_array_get (list, i));
        valid = name != NULL;
        if (name && sscanf (name, "%64[^:]:%64s", branch.gtrid, branch.bqual) == 2)
            found (arg, &branch);
    }

    json_decref (answer.body);
    return valid ? TXC_RM_OK : TXC_RM_RETRY;
}

/* --- a service has no sessions, no locks, and no branches that are open but not prepared -------- */

static txc_rm_status_t s_prepare (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error)
{
    (void) conn, (void) xid;
    return http_fail (error, TXC_RM_ROLLED_BACK, TXC_EPROTO, "the branch has made no call");
}

static txc_rm_status_t s_end (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_end_t how,
                              txc_rm_error_t *error)
{
    return how == TXC_RM_END_ONE_PHASE ? s_prepare (conn, xid, error) : TXC_RM_OK;
}

static txc_rm_status_t s_ping (txc_rm_conn_t *conn, uint64_t lock, txc_rm_error_t *error)
{
    (void) conn, (void) lock, (void) error;
    return TXC_RM_OK;
}

/* The scan that follows shows whether the service answers. */
static txc_rm_status_t s_check (txc_rm_conn_t *conn, const char *instance, uint64_t lock,
                                txc_rm_warn_fn *warn, void *arg, txc_rm_error_t *error)
{
    (void) instance, (void) warn, (void) arg;
    return s_ping (conn, lock, error);
}

/* A service is identified by the name that it gives itself, so that it can move to another URL. */
static txc_rm_status_t s_identify (txc_rm_conn_t *conn, txc_rm_identity_t *identity, txc_rm_error_t *error)
{
    http_answer_t answer = http_request (conn, "GET", "/branches", NULL, NULL, error);
    const char *name = s_text (answer.body, "service");
    bool valid = answer.status == 200 && name[0];

    /* An identity is never 0.  A service has no sessions that could keep a branch, so the agent lacks no
     * right to end them. */
    *identity = (txc_rm_identity_t){.database = digest64 (0, name, strlen (name)) | 1, .ends_sessions = true};
    json_decref (answer.body);
    return valid ? TXC_RM_OK : TXC_RM_RETRY;
}

static void s_interrupt (txc_rm_conn_t *conn)
{
    (void) conn; /* a request ends within its time-out */
}

static bool s_is_alive (const txc_rm_conn_t *conn)
{
    (void) conn;
    return true;
}

static const txc_rm_connection_t s_connection = {.open = s_open,
                                                 .close = s_close,
                                                 .connect = s_connect,
                                                 .disconnect = s_disconnect,
                                                 .is_alive = s_is_alive,
                                                 .ping = s_ping,
                                                 .cancel = s_interrupt,
                                                 .check = s_check,
                                                 .identify = s_identify};

static const txc_rm_branch_t s_branch = {
    .start = s_start, .execute = s_execute, .prepare = s_prepare, .end = s_end};

static const txc_rm_recovery_t s_recovery = {.list_prepared = s_list_prepared, .finish = s_finish};

static const txc_rm_switch_t s_switch = {.abi = TXC_RM_ABI,
                                         .name = "http",
                                         .keys = s_keys,
                                         .detaches = true,
                                         .is_service = true,
                                         .connection = &s_connection,
                                         .branch = &s_branch,
                                         .recovery = &s_recovery};

__attribute__ ((visibility ("default"))) const txc_rm_switch_t *txc_rm_switch (void)
{
    return &s_switch;
}
