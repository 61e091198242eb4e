/* SPDX-License-Identifier: Apache-2.0 */
/*
 * health.h - the one list of what can be wrong with a cluster.
 *
 * txctl status, txctl doctor, the console and the metrics all show the findings of health_judge.  The doctor
 * adds those that need further requests (doctor.c), and the plugins those about a database server (`examine`
 * in txc_rm.h).
 *
 * Any thread may call these functions.
 */
#ifndef ADMIN_HEALTH_H
#define ADMIN_HEALTH_H

#include "admin/survey.h"

#define HEALTH_FINDING(X)                                                                                    \
    X (TEXT, subject, ) /* "cluster", "replica 2", "agent pg", or the name of a resource manager */          \
    X (TEXT, check, )   /* the name by which an operator can accept a warning */                             \
    X (CHOICE, result, status_result) /* only the doctor has "ok", "note" and "accepted" */                  \
    X (TEXT, text, )                                                                                         \
    X (TEXT, consequence, )                                                                                  \
    X (TEXT, remedy, )                                                                                       \
    X (TEXTS, commands, ) /* that carry the remedy out */
FIELDS_DECLARE (health_finding, HEALTH_FINDING);

/* A list of findings, and the region that owns it. */
typedef struct health_findings {
    health_finding_list_t list;
    region_t *region;
} health_findings_t;

/* The fixed part of a finding.  The word NAME in the remedy or a command stands for the subject's last
 * word. */
typedef struct finding_kind {
    const char *check;
    status_result_t result;
    const char *consequence, *remedy;
    const char *commands[3];
} finding_kind_t;

/* Appends a finding to the list.  The format gives its text. */
void health_add (health_findings_t *findings, const finding_kind_t *kind, const char *subject,
                 const char *format, ...) __attribute__ ((format (printf, 4, 5)));

/* Returns all findings in the survey.  They belong to the survey's region. */
health_findings_t health_judge (const survey_t *survey);

/* Does the same, but leaves out the plugins' checks of the databases, and the agents that could not be asked
 * for them.  The doctor has these checks done anew. */
health_findings_t health_judge_without_checks (const survey_t *survey);

typedef enum health { HEALTH_GOOD, HEALTH_UNKNOWN, HEALTH_BAD } health_t;

extern const char *const health_names[];

#define HEALTH_VERDICT(X)                                                                                    \
    X (CHOICE, health, health)                                                                               \
    X (FLAG, healthy, )
FIELDS_DECLARE (health_verdict, HEALTH_VERDICT);

/* Returns the verdict on these findings.  A known problem outranks a part that cannot be seen. */
health_verdict_t health_of (health_finding_list_t findings);

/* Appends the findings about an agent itself, which must have REPLY_VALID. */
void health_judge_agent (health_findings_t *findings, const survey_daemon_t *agent);

#endif
