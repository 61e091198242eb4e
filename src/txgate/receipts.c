/* SPDX-License-Identifier: Apache-2.0 */
/* receipts.c - tells called services how the work of their calls has ended. */
#include "config.h"

#include <txcoord/txc_propagation.h>

#include "os/system.h"
#include "txgate/api.h"

enum {
    RECEIPTS_MAX = 100,
    PATIENCE_MS = 500 /* The leader is probably away if the answers take longer, so the rest stays pending. */
};

static const char *s_state (int outcome)
{
    switch (outcome) {
    case TXC_OK:
        return "committed";
    case TXC_ROLLED_BACK:
        return "rolled_back";
    case TXC_PENDING:
        return "pending";
    default:
        return "unknown";
    }
}

static answer_t s_ask (txc_client_t *client, const json_t *receipts)
{
    json_t *states = json_array();
    uint64_t until_ms = clock_ms() + PATIENCE_MS;
    for (size_t i = 0; i < json_array_size (receipts); i++) {
        const char *receipt = json_string_value (json_array_get (receipts, i));
        int outcome = clock_ms() < until_ms ? txc_client_call_outcome (client, receipt) : TXC_PENDING;
        if (outcome == TXC_EINVAL) {
            json_decref (states);
            return api_problem (400, TXC_EINVAL, RETRY_NO,
                                "item %zu of the list is not a receipt: pass the text on unchanged", i + 1);
        }
        json_array_append_new (states, json_string (s_state (outcome)));
    }
    return (answer_t){200, json_pack ("{so}", "states", states)};
}

answer_t receipts_tell_outcomes (const api_request_t *request, json_t *body)
{
    json_t *receipts;
    json_error_t error;
    if (json_unpack_ex (body, &error, JSON_STRICT, "{so}", "receipts", &receipts))
        return api_invalid (&error);
    if (!json_is_array (receipts) || json_array_size (receipts) > RECEIPTS_MAX)
        return api_problem (400, TXC_EINVAL, RETRY_NO, "receipts must be a list of at most %d texts",
                            RECEIPTS_MAX);

    answer_t answer = {};
    gateway_client_t *client = client_take (request->caller, FOR_OUTCOMES, &answer);
    if (client)
        answer = s_ask (client_library (client), receipts);
    client_give_back (&client);
    return answer;
}
