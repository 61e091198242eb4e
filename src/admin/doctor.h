/* SPDX-License-Identifier: Apache-2.0 */
/*
 * doctor.h - one list of checks of the daemons and the databases: txctl doctor prints
 * it, and the console shows it.  The key of a monitor is enough.  Any thread.
 */
#ifndef ADMIN_DOCTOR_H
#define ADMIN_DOCTOR_H

#include "admin/health.h"

typedef struct doctor_options {
    cluster_t cluster;
    const char *program; /* the name of the program that asks, for the texts */
    const char *accept;  /* the checks whose warnings are accepted, separated by commas; NULL: none */
    uint32_t older_ms;   /* a prepared branch is in doubt after this time */
    uint32_t reuse_ms;   /* a database is not examined again if its findings are younger than this */
} doctor_options_t;

#define DOCTOR_REPORT(X)                                                                                     \
    X (LIST, checks, health_finding)                                                                         \
    X (PAIRS, failover, ) /* for each resource manager, a sentence that says what a failover can lose */     \
    X (BASE, verdict, health_verdict)
FIELDS_DECLARE (doctor_report, DOCTOR_REPORT);

/* Returns the report, in the cluster's region.  Returns NULL if the coordinator gives no answer; see
 * *error. */
doctor_report_t *doctor_run (const doctor_options_t *options, errinfo_t *error);

#endif
