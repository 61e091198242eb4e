/* SPDX-License-Identifier: Apache-2.0 */
/* problem.c - the answers for requests that have failed. */
#include "config.h"

#include <stdarg.h>
#include <string.h>

#include "base/cut.h"
#include "txgate/api.h"
#include "status/any_text.h"

bool api_is_text (const char *text)
{
    json_t *json = json_string (text);
    json_decref (json);
    return json != NULL;
}

/* Converts a text that need not be valid UTF-8.  A database may have cut it in the middle of a character, of
 * which up to three bytes are then dropped.  Or it uses another encoding, and then only its ASCII is kept. */
static json_t *s_text (const char *text)
{
    for (size_t cut = 0; cut < 4 && cut <= strlen (text); cut++) {
        json_t *json = json_stringn (text, strlen (text) - cut);
        if (json)
            return json;
    }

    return any_text (text);
}

answer_t api_error (unsigned status, const txc_error_info_t *error, retry_t retry)
{
    static const char *const retries[] = {"no", "request", "transaction"};
    json_t *body =
        json_pack ("{ss si ss so ss}", "title", txc_strerror (error->code), "status", (int) status, "code",
                   txc_code_name (error->code), "detail", s_text (error->text), "retry", retries[retry]);
    if (error->rm && error->rm[0])
        json_object_set_new (body, "rm", s_text (error->rm));
    if (error->sqlstate && error->sqlstate[0])
        json_object_set_new (body, "sqlstate", s_text (error->sqlstate));
    if (error->native)
        json_object_set_new (body, "number", json_integer (error->native));
    return (answer_t){status, body};
}

answer_t api_problem (unsigned status, int code, retry_t retry, const char *format, ...)
{
    char text[400];
    va_list args;
    va_start (args, format);
    cut_vformat (text, sizeof text, format, args);
    va_end (args);
    return api_error (status, &(txc_error_info_t){.code = code, .text = text}, retry);
}

answer_t api_invalid (const json_error_t *error)
{
    return api_problem (400, TXC_EINVAL, RETRY_NO, "the body is not as /v1/openapi.json describes it: %s",
                        error->text);
}

const char *api_state_name (int outcome)
{
    switch (outcome) {
    case TXC_OK:
        return "committed";
    case TXC_ROLLED_BACK:
        return "rolled_back";
    case TXC_MIXED:
        return "mixed";
    case TXC_HAZARD:
        return "hazard";
    case TXC_PENDING:
        return "pending";
    default:
        return "unknown";
    }
}

answer_t answer_with_state (answer_t answer, int outcome)
{
    json_object_set_new (answer.body, "state", json_string (api_state_name (outcome)));
    return answer;
}

answer_t answer_not_committed (int outcome, const txc_error_info_t *error)
{
    txc_error_info_t plain = {.code = outcome, .text = txc_strerror (outcome)};
    const txc_error_info_t *why = error && error->code != TXC_OK ? error : &plain;
    if (outcome == TXC_ROLLED_BACK) {
        bool may_retry = !error || txc_error_is_retryable (why);
        return answer_with_state (api_error (409, why, may_retry ? RETRY_TRANSACTION : RETRY_NO), outcome);
    }
    if (outcome == TXC_MIXED || outcome == TXC_HAZARD)
        return answer_with_state (api_error (500, why, RETRY_NO), outcome);
    if (outcome == TXC_FORGOTTEN || outcome == TXC_EFOREIGN)
        return answer_with_state (api_error (410, why, RETRY_NO), outcome);

    return answer_with_state (api_problem (504, TXC_UNKNOWN, RETRY_REQUEST,
                                           "the outcome is not known yet%s%s", why == &plain ? "" : ": ",
                                           why == &plain ? "" : why->text),
                              outcome);
}
