/* SPDX-License-Identifier: Apache-2.0 */
/* response.c - the response with which a called service is about to answer its caller. */
#include "config.h"

#include <string.h>

#include <txcoord/txc_propagation.h>

#include "txgate/api.h"

answer_t response_read (json_t *json, bool is_part, response_t *self)
{
    json_t *failure = nullptr, *last_error = nullptr;
    json_error_t error;
    *self = (response_t){};
    if (!json)
        return (answer_t){};

    if (!is_part)
        return api_problem (400, TXC_EINVAL, RETRY_NO, "response is for the part of a called service");
    if (json_unpack_ex (json, &error, JSON_STRICT, "{ss si s?o s?o s?s}", "method", &self->method, "status",
                        &self->status, "failure", &failure, "last_error", &last_error, "reason",
                        &self->reason))
        return api_invalid (&error);
    if (self->status < HTTP_STATUS_MIN || self->status > HTTP_STATUS_MAX)
        return api_problem (400, TXC_EINVAL, RETRY_NO, "status must be a status of HTTP, such as 200");

    /* An error that the service has handled only explains a status that tells of a failure. */
    if (!failure && txc_response_status (self->status, TXC_ROLLED_BACK) == self->status)
        failure = last_error;
    self->has_failure = failure != nullptr;
    return failure ? binding_read_reply (failure, &self->failure) : (answer_t){};
}

void response_announce (const response_t *self, txc_tx_t *tx)
{
    txc_error_info_t failure = {
        .text = self->failure.text, .sqlstate = self->failure.sqlstate, .native = self->failure.native};
    if (self->reason && !failure.sqlstate[0] && !failure.native)
        failure = (txc_error_info_t){.code = TXC_ECALL, .text = self->reason};
    txc_tx_respond (tx, self->method, self->status, self->has_failure ? &failure : nullptr);
}

answer_t response_add_status (const response_t *self, answer_t answer)
{
    const json_t *state = json_object_get (answer.body, "state");
    if (!self->method || !state)
        return answer;

    int code = TXC_UNKNOWN;
    if (json_object_get (answer.body, "receipt"))
        code = strcmp (json_string_value (state), "prepared") == 0 ? TXC_OK : TXC_ROLLED_BACK;
    json_object_set_new (answer.body, "response_status",
                         json_integer (txc_response_status (self->status, code)));
    return answer;
}
