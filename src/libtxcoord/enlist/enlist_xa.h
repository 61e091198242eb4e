/* SPDX-License-Identifier: Apache-2.0 */
/* enlist_xa.h - a branch at an XA switch.  Only enlist_xa.c and the unit test use this header. */
#ifndef LIBTXCOORD_ENLIST_ENLIST_XA_H
#define LIBTXCOORD_ENLIST_ENLIST_XA_H

#include <stdint.h>

#include <txcoord/txc_xa.h>

typedef struct xa_branch {
    struct xa_branch *next; /* in the list of this thread's branches */
    const struct xa_switch_t *xa;
    int rmid;
    uint64_t thread; /* the number of the thread that has enlisted it */
    XID xid;
    bool registers; /* TMREGISTER */
    /* xa_start or ax_reg was called, so the resource manager knows the branch. */
    bool registered;
    bool listed; /* the branch is in the list of its thread */
} xa_branch_t;

xa_branch_t *xa_branch_new (const struct xa_switch_t *xa, int rmid);

/* The driver's call and release; see txc_enlist.h. */
void xa_branch_call (void *arg, txc_step_t *step);
void xa_branch_release (void *arg);

#endif
