/* SPDX-License-Identifier: Apache-2.0 */
/* statement.c - the statements of a request, and their answer. */
#include "config.h"

#include <stdlib.h>

#include "base/mem.h"
#include "txgate/api.h"

enum { PARAMS_MAX = 65535 };

/* What txgate keeps beside a txc_statement_t. */
typedef struct statement_data {
    bool is_call;
    txc_param_t *params;
    char **owned; /* for each parameter */
} statement_data_t;

/* --- the request ---------------------------------------------------------------------------- */

static void s_make_params (txc_statement_t *self, statement_data_t *data, size_t n)
{
    self->n_params = (int) n;
    self->params = data->params = mem_calloc (n + 1, sizeof *data->params);
    data->owned = mem_calloc (n + 1, sizeof *data->owned);
}

static answer_t s_read_call (txc_statement_t *self, statement_data_t *data, json_t *json)
{
    json_t *content = json_null();
    json_error_t error;
    if (json_unpack_ex (json, &error, JSON_STRICT, "{ss ss s?o}", "rm", &self->rm, "call", &self->sql, "body",
                        &content))
        return api_invalid (&error);

    self->flags = TXC_LAST_STATEMENT;
    s_make_params (self, data, 1);
    data->owned[0] = json_dumps (content, JSON_COMPACT | JSON_ENCODE_ANY);
    data->params[0] = txc_param (TXC_JSON, data->owned[0]);
    return (answer_t){0};
}

static answer_t s_read_sql (txc_statement_t *self, statement_data_t *data, json_t *json)
{
    json_t *params = NULL;
    json_int_t rows = 0;
    int is_last = false;
    json_error_t error;
    if (json_unpack_ex (json, &error, JSON_STRICT, "{ss ss s?o s?I s?b}", "rm", &self->rm, "sql", &self->sql,
                        "params", &params, "rows", &rows, "last", &is_last))
        return api_invalid (&error);
    if (rows < 0 || rows >= TXC_ROWS (0))
        return api_problem (400, TXC_EINVAL, RETRY_NO,
                            "rows must be at least 0, and below 2^62: leave it out to allow any number");
    if (params && (!json_is_array (params) || json_array_size (params) > PARAMS_MAX))
        return api_problem (400, TXC_EINVAL, RETRY_NO, "params must be an array of at most %d values",
                            PARAMS_MAX);

    self->rows = json_object_get (json, "rows") ? TXC_ROWS (rows) : TXC_ANY_ROWS;
    self->flags = is_last ? TXC_LAST_STATEMENT : 0;
    s_make_params (self, data, json_array_size (params));
    for (size_t i = 0; i < json_array_size (params); i++)
        if (!values_param (json_array_get (params, i), &data->params[i], &data->owned[i]))
            return api_problem (
                400, TXC_EINVAL, RETRY_NO,
                "parameter %zu must be null, a boolean, an integer, a string, or a type with a string: "
                "{\"decimal\": \"5.10\"}; bytes are hexadecimal",
                i + 1);
    return (answer_t){0};
}

static answer_t s_read (statements_t *self, int index, const caller_t *caller, json_t *json)
{
    txc_statement_t *one = &self->all[index];
    statement_data_t *data = &self->data[index];
    data->is_call = json_object_get (json, "call") != NULL;
    answer_t problem = data->is_call ? s_read_call (one, data, json) : s_read_sql (one, data, json);
    return problem.status ? problem : caller_check_rm (caller, one->rm);
}

static void s_allocate (statements_t *self, size_t n)
{
    self->n = (int) n; /* at most API_VALUES_MAX */
    self->all = mem_calloc (n, sizeof *self->all);
    self->results = mem_calloc (n, sizeof *self->results);
    self->data = mem_calloc (n, sizeof *self->data);
}

answer_t statements_read_list (statements_t *self, const caller_t *caller, const json_t *list)
{
    *self = (statements_t){.is_list = true};
    if (json_array_size (list) == 0)
        return api_problem (400, TXC_EINVAL, RETRY_NO,
                            "statements must be an array of at least one statement");

    s_allocate (self, json_array_size (list));
    for (int i = 0; i < self->n; i++) {
        answer_t problem = s_read (self, i, caller, json_array_get (list, (size_t) i));
        if (problem.status)
            return statements_blame (self, i, problem);
    }
    return (answer_t){0};
}

answer_t statements_read_body (statements_t *self, const caller_t *caller, json_t *body)
{
    *self = (statements_t){0};
    if (!json_object_get (body, "statements")) {
        s_allocate (self, 1);
        return s_read (self, 0, caller, body);
    }

    json_t *list;
    json_error_t error;
    if (json_unpack_ex (body, &error, JSON_STRICT, "{so}", "statements", &list))
        return api_invalid (&error);
    return statements_read_list (self, caller, list);
}

void statements_clear (statements_t *self)
{
    for (int i = 0; i < self->n; i++) {
        for (int k = 0; k < self->all[i].n_params; k++)
            free (self->data[i].owned[k]);
        free (self->data[i].owned);
        free (self->data[i].params);
        txc_result_destroy (&self->results[i]);
    }

    free (self->data);
    free (self->results);
    free (self->all);
}

bool statements_is_call (const statements_t *self, int index)
{
    return self->data[index].is_call;
}

/* --- the answer ----------------------------------------------------------------------------- */

answer_t statements_blame (const statements_t *self, int index, answer_t problem)
{
    if (self->is_list && index >= 0)
        json_object_set_new (problem.body, "statement", json_integer (index));
    return problem;
}

size_t statements_result_size (const statements_t *self)
{
    size_t size = 0;
    for (int i = 0; i < self->n && self->results[i]; i++)
        size += values_size (self->results[i]);
    return size;
}

/* The service's own result is passed on as JSON. */
static json_t *s_call_result (const txc_result_t *result)
{
    const char *text = txc_result_value (result, 0, 0, NULL);
    return json_pack ("{so?}", "result",
                      text ? json_loads (text, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL) : NULL);
}

answer_t statements_result (const statements_t *self, int index, int64_t *room)
{
    const txc_result_t *result = self->results[index];
    int64_t values = (int64_t) txc_result_rows (result) * (txc_result_columns (result) + 1);
    if (values > *room)
        return api_problem (409, TXC_ELIMIT, RETRY_NO,
                            "the answer would have more than %d rows and values: read the result in parts",
                            API_VALUES_MAX);

    json_t *json = statements_is_call (self, index) ? s_call_result (result) : values_result (result);
    if (!json)
        return api_problem (409, TXC_EINVAL, RETRY_NO,
                            "the result has text that is not UTF-8: select it as bytes");
    *room -= values;
    return (answer_t){200, json};
}

answer_t statements_answer (const statements_t *self)
{
    int64_t room = API_VALUES_MAX;
    if (!self->is_list)
        return statements_result (self, 0, &room);

    json_t *list = json_array();
    for (int i = 0; i < self->n; i++) {
        answer_t one = statements_result (self, i, &room);
        if (one.status != 200) {
            json_decref (list);
            return statements_blame (self, i, one);
        }
        json_array_append_new (list, one.body);
    }
    return (answer_t){200, json_pack ("{so}", "results", list)};
}
