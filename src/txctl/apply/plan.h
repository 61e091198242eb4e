/* SPDX-License-Identifier: Apache-2.0 */
/*
 * plan.h - decides how far a cluster can go towards its description in one revision.
 *
 *   change          in this revision                           after its verification
 *   new key         the keyring gets it, and its spare key     the spare key may be used
 *   revoked key     the keyring loses both
 *   replaced key    the principal gets its spare key           the former key leaves, if it has not yet
 *   new passwords   the agents get the new and the old ones    the server gets the new ones
 *   new database    its agents get it
 *   removed one     the applications lose it                   its agents lose it
 *
 * These functions draw keys and passwords, but read and write nothing.
 */
#ifndef TXCTL_APPLY_PLAN_H
#define TXCTL_APPLY_PLAN_H

#include "txctl/apply/layout.h"

/* Returns the layout after the verification of its revision.  The caller must have given the served databases
 * their new passwords. */
layout_t plan_verified (const layout_t *present, region_t *region);

/* False: the cluster cannot be changed in this way, and stderr says why. */
bool plan_next (const layout_t *present, const layout_t *wanted, layout_t *next, region_t *region);

/* Gives a replica that has lost its log a new number.  is_member: the group still has its old number. */
bool plan_renumber (layout_t *self, const char *name, bool is_member, region_t *region);

#endif
