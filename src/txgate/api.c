/* SPDX-License-Identifier: Apache-2.0 */
/* api.c - routes each request below /v1 to an operation. */
#include "config.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include <txcoord/txc_control.h>

#include "base/id.h"
#include "txgate/api.h"

enum { STATUSES = 600 };

static _Atomic uint64_t s_answers[STATUSES];

static const struct route {
    const char *method;
    const char *path; /* after the transaction's URL; if it ends with a slash, a name follows */
    answer_t (*serve) (const operation_t *operation);
    void (*expect) (const operation_t *operation); /* NULL: the request adds no work */
} s_routes[] = {{"GET", "", transaction_state, NULL},
                {"DELETE", "", transaction_roll_back, NULL},
                {"POST", "/commit", transaction_commit, NULL},
                {"POST", "/rollback", transaction_roll_back_in_steps, NULL},
                {"PUT", "/calls/", transaction_export, NULL},
                {"PUT", "/responses/", transaction_take_response, NULL},
                {"PUT", "/savepoints/", transaction_check_savepoints, NULL},
                {"PUT", "/receipts/", transaction_reattach, NULL},
                {"PUT", "/dropped/", transaction_drop, NULL},
                {"PUT", "/statements/", transaction_execute, transaction_expect_statement},
                {"PUT", "/connections/", transaction_enlist, transaction_expect_connection}};

static answer_t s_no_route (void)
{
    return api_problem (
        404, TXC_EINVAL, RETRY_NO,
        "there is no such operation, or the id of the transaction is not valid: see /v1/openapi.json");
}

/* Copies the transaction's id from the path, and returns what follows the id.  NULL: the path has no id. */
static const char *s_split_path (const char *path, char id[GTRID_MAX + 1])
{
    static const char prefix[] = "/transactions/";
    gtrid_t gtrid;
    if (strncmp (path, prefix, strlen (prefix)) != 0)
        return NULL;

    path += strlen (prefix);
    size_t size = strcspn (path, "/");
    if (gtrid_parse (path, size, &gtrid)) {
        gtrid_format (&gtrid, id);
        return path + size;
    }

    snprintf (id, GTRID_MAX + 1, "%.*s", (int) size, path);
    return size <= GTRID_MAX && transaction_id_is_part (id) ? path + size : NULL;
}

/* Finds the operation for a method and for `rest`, the path after the transaction's URL.  NULL: there is
 * none. */
static const struct route *s_find_route (const char *method, const char *rest)
{
    for (size_t i = 0; i < sizeof s_routes / sizeof *s_routes; i++) {
        const struct route *route = &s_routes[i];
        size_t size = strlen (route->path);
        if (strcmp (method, route->method) != 0 || strncmp (rest, route->path, size) != 0)
            continue;

        /* The path must go on if the route ends with a slash, and must end otherwise. */
        bool needs_name = size > 0 && route->path[size - 1] == '/';
        if (needs_name == (rest[size] != '\0'))
            return route;
    }
    return NULL;
}

static bool s_is_json (const char *type)
{
    static const char json[] = "application/json";
    if (!type || strncasecmp (type, json, strlen (json)) != 0)
        return false;

    char next = type[strlen (json)];
    return next == '\0' || next == ';' || next == ' ';
}

/* Returns an upper bound of the number of values of a JSON text. */
static size_t s_count_values (const char *text, size_t size)
{
    size_t count = 1;
    bool in_string = false;
    for (size_t i = 0; i < size; i++)
        if (in_string && text[i] == '\\')
            i++;
        else if (text[i] == '"')
            in_string = !in_string;
        else if (!in_string && (text[i] == ',' || text[i] == '[' || text[i] == '{'))
            count++;
    return count;
}

static answer_t s_server_refusal (const api_request_t *request)
{
    return (answer_t){request->refusal.status, json_incref (request->refusal.body)};
}

static answer_t s_read_body (const api_request_t *request, json_t **body)
{
    json_error_t error;

    if (request->refusal.status)
        return s_server_refusal (request);
    if (strcmp (request->method, "POST") != 0 && strcmp (request->method, "PUT") != 0)
        return (answer_t){0};

    if (!s_is_json (request->content_type))
        return api_problem (415, TXC_EINVAL, RETRY_NO, "send the header Content-Type: application/json");
    if (s_count_values (request->body, request->size) > API_VALUES_MAX)
        return api_problem (413, TXC_ELIMIT, RETRY_NO, "the body has more than %d values", API_VALUES_MAX);

    *body = request->size ? json_loadb (request->body, request->size, JSON_REJECT_DUPLICATES, &error)
                          : json_object();
    if (!*body)
        return api_problem (400, TXC_EINVAL, RETRY_NO, "the body is not valid JSON: %s", error.text);
    if (values_have_fraction (*body))
        return api_problem (400, TXC_EINVAL, RETRY_NO,
                            "a JSON number with a fraction is not exact: send a whole number, {\"decimal\": "
                            "\"5.10\"} as a parameter, or a string to a service");
    return (answer_t){0};
}

/* Serves a request whose path names no transaction. */
static answer_t s_post (const api_request_t *request, answer_t (*serve) (const api_request_t *, json_t *))
{
    json_t *body = NULL;
    answer_t answer = s_read_body (request, &body);
    if (!answer.status)
        answer = serve (request, body);
    json_decref (body);
    return answer;
}

static answer_t s_operate (const struct route *route, const api_request_t *request, operation_t operation)
{
    answer_t answer = s_read_body (request, &operation.body);
    operation.done = json_incref (json_object_get (operation.body, "done"));
    operation.ran = json_incref (json_object_get (operation.body, "ran"));
    json_object_del (operation.body, "done");
    json_object_del (operation.body, "ran");
    if (!answer.status && operation.done)
        answer = binding_check_done (operation.done);
    if (!answer.status && operation.ran)
        answer = plans_check_ran (operation.ran);
    if (!answer.status)
        answer = route->serve (&operation);

    json_decref (operation.ran);
    json_decref (operation.done);
    json_decref (operation.body);
    return answer;
}

static answer_t s_unknown (const api_request_t *request)
{
    return request->refusal.status ? s_server_refusal (request) : s_no_route();
}

/* True if this answer must roll the transaction back.  A program may overlook an error, and its commit would
 * then lack a part of the work. */
static bool s_is_fatal (const api_request_t *request, const char *rest, answer_t answer)
{
    if (answer.status < 400 || json_object_get (answer.body, "state"))
        return false; /* a state says that the transaction has ended, or can no longer take work */
    bool only_reads = strcmp (request->method, "GET") == 0 || strcmp (request->method, "HEAD") == 0;
    if (only_reads && !rest[0])
        return false;

    /* The program is told to repeat the request.  If it does not, api_expect stops the commit. */
    const char *retry = json_string_value (json_object_get (answer.body, "retry"));
    return strcmp (retry, "request") != 0 || !s_find_route (request->method, rest);
}

void api_expect (const api_request_t *request, char gtrid[GTRID_MAX + 1])
{
    const char *rest = s_split_path (request->path, gtrid);
    const struct route *route = rest ? s_find_route (request->method, rest) : NULL;
    operation_t operation = {.caller = request->caller, .gtrid = gtrid};
    if (!route || !transaction_request_begins (&operation)) {
        gtrid[0] = '\0';
        return;
    }

    operation.name = rest + strlen (route->path);
    if (route->expect)
        route->expect (&operation);
}

/* The sender of this header believes that a second request has no further effect.  That holds for all
 * requests within a transaction, but each of these two would begin another one. */
static bool s_misleads (const api_request_t *request)
{
    bool begins = strcmp (request->path, "/transactions") == 0 || strcmp (request->path, "/oneshot") == 0;
    return begins && request->has_idempotency_key && !request->refusal.status;
}

static answer_t s_serve (const api_request_t *request)
{
    char id[GTRID_MAX + 1];
    if (s_misleads (request))
        return api_problem (
            400, TXC_EINVAL, RETRY_NO,
            "txgate does not keep the header Idempotency-Key, so nothing has run: leave it out, and "
            "let the transaction's first statement insert that key into a unique column");
    if (strcmp (request->path, "/transactions") == 0 && strcmp (request->method, "POST") == 0)
        return s_post (request, transaction_begin);
    if (strcmp (request->path, "/oneshot") == 0 && strcmp (request->method, "POST") == 0)
        return s_post (request, oneshot_run);
    if (strcmp (request->path, "/keepalive") == 0 && strcmp (request->method, "POST") == 0)
        return s_post (request, program_keep_alive);
    if (strcmp (request->path, "/receipts/outcomes") == 0 && strcmp (request->method, "POST") == 0)
        return s_post (request, receipts_tell_outcomes);

    static const char programs[] = "/programs/";
    bool is_program = strncmp (request->path, programs, strlen (programs)) == 0;
    if (is_program && strcmp (request->method, "PUT") == 0 && !request->refusal.status)
        return program_wait (request, request->path + strlen (programs));

    const char *rest = s_split_path (request->path, id);
    if (!rest)
        return s_unknown (request);

    const struct route *route = s_find_route (request->method, rest);
    operation_t operation = {
        .caller = request->caller, .gtrid = id, .name = route ? rest + strlen (route->path) : ""};
    answer_t answer = route ? s_operate (route, request, operation) : s_unknown (request);
    if (s_is_fatal (request, rest, answer))
        transaction_refuse (&operation, &answer);
    return answer;
}

answer_t api_serve (const api_request_t *request)
{
    answer_t answer = s_serve (request);
    const char *retry = json_string_value (json_object_get (answer.body, "retry"));
    if (!request->tries || !retry || strcmp (retry, "transaction") != 0)
        return answer;

    /* Only the program knows how much time it has left. */
    int pause_ms = txc_retry_pause_ms ((uint32_t) strtoul (request->tries, NULL, 10), UINT32_MAX);
    if (pause_ms < 0)
        return answer;

    json_t *body = json_copy (answer.body); /* A transaction may keep the original. */
    json_object_set_new (body, "pause_ms", json_integer (pause_ms));
    json_decref (answer.body);
    return (answer_t){answer.status, body};
}

void api_count (unsigned status)
{
    s_answers[status % STATUSES]++;
}

void api_print_metrics (FILE *out)
{
    fprintf (out,
             "# HELP txgate_open_transactions Transactions over HTTP that have not ended, at this txgate.\n"
             "# TYPE txgate_open_transactions gauge\ntxgate_open_transactions %u\n"
             "# HELP txgate_requests_total Requests for transactions at this txgate, by the status of the "
             "answer.\n"
             "# TYPE txgate_requests_total counter\n",
             transactions_open());
    for (unsigned status = 0; status < STATUSES; status++)
        if (s_answers[status] || status == 200)
            fprintf (out, "txgate_requests_total{status=\"%u\"} %llu\n", status,
                     (unsigned long long) s_answers[status]);
}

void api_start (const api_config_t *config)
{
    json_object_seed (0); /* before there are threads */
    clients_start (config);
    transactions_start (config);
}

void api_stop (void)
{
    transactions_stop();
    clients_stop();
}
