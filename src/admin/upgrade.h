/* SPDX-License-Identifier: Apache-2.0 */
/*
 * upgrade.h - tells from the findings of an agent of version 0.6 what this version's agent will refuse.
 *
 * That version only warns of unsafe settings, and needs no statement about failover.  The operator must learn
 * of both while it still runs.  Any thread.
 */
#ifndef ADMIN_UPGRADE_H
#define ADMIN_UPGRADE_H

#include "admin/survey.h"

/* Returns a finding for each refusal, with the name that accepts it as its check.  The result is
 * RESULT_ACCEPTED if the running agent's configuration has settled it, and RESULT_WARNING if that agent
 * does not tell enough to be sure.  `findings` has all results of one
 * database.  The list is empty for an agent of this version, and belongs to the survey's region. */
status_finding_list_t upgrade_refusals (const survey_t *survey, status_finding_list_t findings);

/* True if these refusals say more about the same matter than this finding of the agent. */
bool upgrade_supersedes (status_finding_list_t refusals, const status_finding_t *finding);

#endif
