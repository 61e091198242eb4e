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
 * A change can be taken back until it is verified.  The keys, the passwords and the setup of the last
 * verified revision then return.  If all daemons still have that revision, they need no new files.  Otherwise
 * any machine may have installed any revision since, so the way back is a revision of its own.  Accounts and
 * tables that the change has created in a database stay there.
 *
 * These functions draw keys and passwords, but read and write nothing.
 */
#ifndef TXCTL_APPLY_PLAN_H
#define TXCTL_APPLY_PLAN_H

#include "txctl/apply/layout.h"

/* What is known about the files that the daemons have. */
typedef struct installed {
    const layout_t *verified; /* the last verified revision, as it was installed; NULL: there is none */
    bool is_untouched;        /* later revisions were written, but all daemons still have this one */
} installed_t;

/* Returns the layout after the verification of its revision.  The caller must have given the served databases
 * their new passwords. */
layout_t plan_verified (const layout_t *present, region_t *region);

/* True if the wanted description undoes a part of a revision that is not verified, or may be an attempt to
 * undo a revocation.  That revision must then stay unverified even if all daemons have it, because its
 * verification would make it final. */
bool plan_takes_back (const layout_t *present, installed_t installed, const layout_t *wanted);

/* False: the cluster cannot be changed in this way, and stderr says why. */
bool plan_next (const layout_t *present, installed_t installed, const layout_t *wanted, layout_t *next,
                region_t *region);

/* Gives a replica that has lost its log a new number.  is_member: the group still has its old number. */
bool plan_renumber (layout_t *self, const char *name, bool is_member, region_t *region);

#endif
