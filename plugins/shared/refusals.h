/* SPDX-License-Identifier: Apache-2.0 */
/*
 * refusals.h - the texts with which both plugins refuse to set a database up.
 */
#ifndef SHARED_REFUSALS_H
#define SHARED_REFUSALS_H

#include <stdio.h>
#include <string.h>

#include <txcoord/txc_rm.h>

/* Sets the error for a run that lacks `option`, although the database is set up for the accounts `others`.
 * spelling: words that tell how to write an account, or "". */
static inline void refuse_default_account (txc_rm_error_t *error, const char *others, const char *option,
                                           const char *spelling)
{
    enum { SHOWN = 100 };
    *error = (txc_rm_error_t){.code = TXC_EINVAL};
    snprintf (error->text, sizeof error->text,
              "this database is set up for other accounts (%.*s%s): give %s with the account in "
              "txagent.cfg%s, or with a new name to add an account",
              SHOWN, others, strlen (others) > SHOWN ? "..." : "", option, spelling);
}

#endif
