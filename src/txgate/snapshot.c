/* SPDX-License-Identifier: Apache-2.0 */
/* snapshot.c - takes the snapshot that POST /v1/transactions asks for. */
#include "config.h"

#include <stdio.h>
#include <string.h>

#include <txcoord/txc_snapshot.h>

#include "base/bounds.h"
#include "txgate/api.h"

enum { NAMES_SIZE = SNAPSHOT_RMS_MAX * (RM_NAME_MAX + 1) };

static answer_t s_invalid (void)
{
    return api_problem (400, TXC_EINVAL, RETRY_NO,
                        "snapshot must be a list of 1 to %d names of resource managers", SNAPSHOT_RMS_MAX);
}

/* Joins the names of a list with commas.  Status 0: the caller may use each of them.  A coordinator without
 * keys would pause any database, so there is no way to ask for all of them without their names. */
static answer_t s_read_names (const caller_t *caller, const json_t *rms, char names[NAMES_SIZE])
{
    if (json_array_size (rms) < 1 || json_array_size (rms) > SNAPSHOT_RMS_MAX)
        return s_invalid();
    for (size_t i = 0; i < json_array_size (rms); i++) {
        const char *rm = json_string_value (json_array_get (rms, i));
        answer_t problem = rm ? caller_check_rm (caller, rm) : s_invalid();
        if (problem.status)
            return problem;
        size_t used = strlen (names);
        snprintf (names + used, NAMES_SIZE - used, "%s%s", used ? "," : "", rm);
    }
    return (answer_t){0};
}

static answer_t s_failed (txc_tx_t *tx)
{
    txc_error_info_t error = txc_tx_error (tx);
    if (txc_error_is_retryable (&error) || error.code == TXC_ECANCELED) /* cancelled: txgate stops */
        return api_error (503, &error, RETRY_REQUEST);
    if (error.code == TXC_EDOWN || error.code == TXC_EOVERLOAD || error.code == TXC_ETIMEDOUT)
        return api_error (503, &error, RETRY_NO);
    return api_error (error.code == TXC_EPERM ? 403 : 400, &error, RETRY_NO);
}

answer_t snapshot_take (const caller_t *caller, txc_tx_t *tx, const json_t *rms)
{
    char names[NAMES_SIZE] = "";
    answer_t problem = s_read_names (caller, rms, names);
    if (problem.status)
        return problem;
    if (txc_tx_snapshot (tx, names, NULL) != TXC_OK)
        return s_failed (tx);
    return (answer_t){0};
}
