/* SPDX-License-Identifier: Apache-2.0 */
/*
 * safety.h - judges a plugin's findings by what the operator has accepted.
 *
 * A reload can change the key `accept`, so the findings are kept as the plugin has reported them, and are
 * judged each time.  `accepted` is a list of base/accept.h.
 */
#ifndef TXAGENT_SAFETY_H
#define TXAGENT_SAFETY_H

#include "status/region.h"
#include "config/settings.h"
#include "txagent/item.h"

/* Returns the names that the configuration accepts for a resource manager.  The region owns the list. */
const char *safety_accepted (const config_t *config, const char *rm, region_t *region);

/* True if the finding can stop new branches, with some value of `accept`. */
bool safety_can_refuse (const finding_t *finding);

/* Returns the finding as it counts with the operator's statement about failover. */
finding_t safety_with_statement (const char *accepted, const finding_t *finding);

/* True if the finding needs no repair, because the operator has accepted it. */
bool safety_is_accepted (const char *accepted, const finding_t *finding);

/* True if the finding stops new branches.  Then `refusal` gets the finding, its remedy, and the name that
 * accepts it. */
bool safety_refuses (const char *accepted, const finding_t *finding, char refusal[TEXT_MAX + 1]);

/* Fills in scan->refusal and scan->may_split.  findings: finding_t. */
void safety_judge (const char *accepted, const buffer_t *findings, scan_t *scan);

#endif
