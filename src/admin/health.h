/* SPDX-License-Identifier: Apache-2.0 */
/*
 * health.h - the one list of what can be wrong with a cluster.
 *
 * txctl status, txctl doctor, the console and the metrics all show the findings of health_judge.  The doctor
 * adds those that need further questions (doctor.c), and the plugins those about a database server (`examine`
 * in txc_rm.h).
 *
 * A finding is a JSON object with these members:
 *
 *   subject       "cluster", "replica 2", "agent pg", or the name of a resource manager
 *   check         the name by which an operator can accept a warning
 *   result        "failed", "warning" or "unknown"; the doctor also has "ok", "note" and "accepted"
 *   text, consequence, remedy
 *   commands      a list of commands that carry the remedy out; may be absent
 *
 * Any thread may call these functions.
 */
#ifndef ADMIN_HEALTH_H
#define ADMIN_HEALTH_H

#include "admin/survey.h"

/* The fixed part of a finding.  The word NAME in the remedy or a command stands for the subject's last word.
 */
typedef struct finding_kind {
    const char *check;
    status_result_t result;
    const char *consequence, *remedy;
    const char *commands[3];
} finding_kind_t;

/* Appends a finding to the list.  The format gives its text. */
void health_add (json_t *findings, const finding_kind_t *kind, const char *subject, const char *format, ...)
    __attribute__ ((format (printf, 4, 5)));

/* Returns all findings in the survey; the list is the caller's. */
json_t *health_judge (const survey_t *survey);

/* The same without the plugins' checks of the databases, and without the agents that could not be asked for
 * them.  The doctor has these checks done anew. */
json_t *health_judge_without_checks (const survey_t *survey);

typedef enum health { HEALTH_GOOD, HEALTH_UNKNOWN, HEALTH_BAD } health_t;

/* Returns the answer for these findings.  A known problem outranks a part that cannot be seen. */
health_t health_of (const json_t *findings);

/* Adds "health" ("healthy", "not healthy" or "cannot see") and the boolean "healthy" to a report. */
void health_write (json_t *report, health_t health);

/* Appends the findings about an agent itself, which must have REPLY_STATUS. */
void health_judge_agent (json_t *findings, const survey_daemon_t *agent);

#endif
