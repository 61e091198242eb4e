/* SPDX-License-Identifier: Apache-2.0 */
/* statement.c - a statement of a request, and its answer. */
#include "config.h"

#include <stdlib.h>

#include "base/mem.h"
#include "txgate/api.h"

enum { PARAMS_MAX = 65535 };

static answer_t s_read_call (statement_t *self, json_t *json)
{
    json_t *content = json_null();
    json_error_t error;
    if (json_unpack_ex (json, &error, JSON_STRICT, "{ss ss s?o}", "rm", &self->rm, "call", &self->call,
                        "body", &content))
        return api_invalid (&error);
    self->n_params = 1;
    self->params = mem_alloc (sizeof *self->params);
    self->owned = mem_alloc (sizeof *self->owned);
    self->owned[0] = json_dumps (content, JSON_COMPACT | JSON_ENCODE_ANY);
    self->params[0] = txc_param (TXC_JSON, self->owned[0]);
    return (answer_t){0};
}

static answer_t s_read_sql (statement_t *self, json_t *json, statement_use_t use)
{
    json_t *params = NULL;
    json_error_t error;
    if (use == IN_STEPS ? json_unpack_ex (json, &error, JSON_STRICT, "{ss ss s?o s?b}", "rm", &self->rm,
                                          "sql", &self->sql, "params", &params, "last", &self->last)
                        : json_unpack_ex (json, &error, JSON_STRICT, "{ss ss s?o s?I}", "rm", &self->rm,
                                          "sql", &self->sql, "params", &params, "rows", &self->rows))
        return api_invalid (&error);
    if (json_object_get (json, "rows") && (self->rows < 0 || self->rows >= TXC_ROWS (0)))
        return api_problem (400, TXC_EINVAL, RETRY_NO,
                            "rows must be at least 0, and below 2^62: leave it out to allow any number");
    if (params && (!json_is_array (params) || json_array_size (params) > PARAMS_MAX))
        return api_problem (400, TXC_EINVAL, RETRY_NO, "params must be an array of at most %d values",
                            PARAMS_MAX);
    self->n_params = (int) json_array_size (params);
    self->params = mem_calloc ((size_t) self->n_params + 1, sizeof *self->params);
    self->owned = mem_calloc ((size_t) self->n_params + 1, sizeof *self->owned);
    for (size_t i = 0; i < json_array_size (params); i++)
        if (!values_param (json_array_get (params, i), &self->params[i], &self->owned[i]))
            return api_problem (
                400, TXC_EINVAL, RETRY_NO,
                "parameter %zu must be null, a boolean, an integer, a string, or a type with a string: "
                "{\"decimal\": \"5.10\"}; bytes are hexadecimal",
                i + 1);
    return (answer_t){0};
}

answer_t statement_read (statement_t *self, const caller_t *caller, json_t *json, statement_use_t use)
{
    *self = (statement_t){.rows = -1};
    answer_t problem =
        json_object_get (json, "call") ? s_read_call (self, json) : s_read_sql (self, json, use);
    return problem.status ? problem : caller_check_rm (caller, self->rm);
}

void statement_clear (statement_t *self)
{
    for (int i = 0; i < self->n_params; i++)
        free (self->owned[i]);
    free (self->owned);
    free (self->params);
}

/* The service's own result is passed on as JSON. */
static json_t *s_call_result (const txc_result_t *result)
{
    const char *text = txc_result_value (result, 0, 0, NULL);
    return json_pack ("{so?}", "result",
                      text ? json_loads (text, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL) : NULL);
}

answer_t statement_answer (const statement_t *self, const txc_result_t *result, int64_t *room)
{
    int64_t values = (int64_t) txc_result_rows (result) * (txc_result_columns (result) + 1);
    if (values > *room)
        return api_problem (409, TXC_ELIMIT, RETRY_NO,
                            "the answer would have more than %d rows and values: read the result in parts",
                            API_VALUES_MAX);
    json_t *json = self->call ? s_call_result (result) : values_result (result);
    if (!json)
        return api_problem (409, TXC_EINVAL, RETRY_NO,
                            "the result has text that is not UTF-8: select it as bytes");
    *room -= values;
    return (answer_t){200, json};
}
