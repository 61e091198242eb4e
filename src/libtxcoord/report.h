/* SPDX-License-Identifier: Apache-2.0 */
/*
 * report.h - a txc_report_t together with the memory that it points to.
 */
#ifndef LIBTXCOORD_REPORT_H
#define LIBTXCOORD_REPORT_H

#include <txcoord/txcoord.h>

#include "base/error.h"
#include "base/id.h"

typedef struct report {
    txc_report_t public;
    errinfo_t error;
    char gtrid[GTRID_MAX + 1];
    rm_names_t discard, unapplied;
    const char *discard_list[BRANCHES_MAX + 1], *unapplied_list[BRANCHES_MAX + 1];
} report_t;

/* Describes the transaction as it is now.  The report does not point into it. */
void report_describe (report_t *self, const txc_tx_t *tx);

/* Describes a transaction that has not begun because of this error. */
void report_refusal (report_t *self, const errinfo_t *error);

#endif
