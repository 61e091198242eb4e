/* SPDX-License-Identifier: Apache-2.0 */
/*
 * doctor.h - one list of checks of the daemons and the databases: txctl doctor prints
 * it, and the console shows it.  The key of a monitor is enough.  Any thread.
 */
#ifndef ADMIN_DOCTOR_H
#define ADMIN_DOCTOR_H

#include "admin/cluster.h"

typedef struct doctor_options {
    cluster_t cluster;
    const char *program; /* the name of the program that asks, for the texts */
    const char *accept;  /* the checks whose warnings are accepted, separated by commas; NULL: none */
    uint32_t older_ms;   /* a prepared branch is in doubt after this time */
    uint32_t reuse_ms;   /* a database is not examined again if its findings are younger than this */
} doctor_options_t;

/* Returns {"healthy": BOOL, "checks": [the findings of health.h],
 * "failover": {RM: TEXT}}, which is the caller's.  NULL: the coordinator gives no answer; see *error. */
json_t *doctor_report (const doctor_options_t *options, errinfo_t *error);

/* Returns how many checks of the report have this result: "ok", "note", "accepted", "warning" or "failed". */
long long doctor_count (const json_t *report, const char *result);

#endif
