/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/options.h"

#include <string.h>

#include "base/sized.h"

enum { TX_NAME_MAX = 32, DEFAULT_TRIES = 10 };

static bool s_is_name (const char *text)
{
    size_t size = 0;
    while (text[size] >= ' ' && text[size] <= '~')
        size++;
    return !text[size] && size <= TX_NAME_MAX;
}

static bool s_options_are_valid (const txc_tx_options_t *options, errinfo_t *error)
{
    if ((unsigned) options->mode > TXC_MODE_3PC)
        error_set (error, TXC_EINVAL, "mode %d is not one of txc_mode_t", (int) options->mode);
    else if ((unsigned) options->isolation > TXC_ISOLATION_SERIALIZABLE)
        error_set (error, TXC_EINVAL, "isolation %d is not one of txc_isolation_t", (int) options->isolation);
    else if (options->name && !s_is_name (options->name))
        error_set (error, TXC_EINVAL, "name must have at most %d characters, all of them printable ASCII",
                   TX_NAME_MAX);
    else if (options->traceparent && !traceparent_is_valid (options->traceparent))
        error_set (
            error, TXC_EINVAL,
            "traceparent must have the form 00-TRACE-PARENT-FLAGS of W3C Trace Context, in lower case");
    else if (options->parent && *options->parent &&
             !gtrid_parse (options->parent, strlen (options->parent), &(gtrid_t){0}))
        error_set (error, TXC_EINVAL, "parent must be the id of a transaction, or empty");
    else if ((unsigned) options->commit_return > TXC_ONLY_COMPLETED)
        error_set (error, TXC_EINVAL, "commit_return %d is not one of txc_commit_return_t",
                   (int) options->commit_return);
    else
        return true;
    return false;
}

int options_read (txc_tx_options_t *self, const txc_tx_options_t *given, size_t size, errinfo_t *error)
{
    if (sized_copy (self, sizeof *self, given, size, error) != TXC_OK || !s_options_are_valid (self, error))
        return error->code;

    if (self->timeout_ms == 0)
        self->timeout_ms = DEFAULT_TX_TIMEOUT_MS;
    if (self->grace_ms == 0)
        self->grace_ms = DEFAULT_GRACE_MS;
    if (self->tries == 0)
        self->tries = DEFAULT_TRIES;
    return TXC_OK;
}

client_event_t options_begin_event (const txc_tx_options_t *options)
{
    gtrid_t parent = {0};
    if (options->parent && *options->parent)
        gtrid_parse (options->parent, strlen (options->parent), &parent);

    return (client_event_t){.op = OP_BEGIN,
                            .gtrid = parent,
                            .label = options->name,
                            .read_only = options->read_only != 0,
                            .has_independent_calls = options->independent_calls != 0,
                            .isolation = (uint8_t) options->isolation,
                            .mode = (uint8_t) (MODE_2PC + (int) options->mode),
                            .flags =
                                (options->recorded ? FLAG_RECORDED : 0u) | (options->batch ? FLAG_BATCH : 0u),
                            .grace_ms = options->grace_ms,
                            .timeout_ms = options->timeout_ms};
}

uint32_t options_commit_flags (const txc_tx_options_t *options)
{
    if (options->commit_return == TXC_ONLY_COMPLETED)
        return 0;
    return options->commit_return == TXC_DECISION_LOGGED ? FLAG_SETTLES | FLAG_DECISION_LOGGED : FLAG_SETTLES;
}
