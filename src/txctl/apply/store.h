/* SPDX-License-Identifier: Apache-2.0 */
/*
 * store.h - the directory of a cluster, with its description, state.json, and the files that follow from
 * both.
 *
 * state.json is replaced in one step, before the other files.  So the next run repairs an interrupted one.
 */
#ifndef TXCTL_APPLY_STORE_H
#define TXCTL_APPLY_STORE_H

#include "txctl/apply/description.h"
#include "txctl/ctl.h"
#include "txctl/files.h"

typedef struct store {
    files_t files;
    int lock;
    json_t *state; /* owns the texts of the layout that was read */
    description_t description;
    layout_t layout; /* revision 0: the cluster is new */
    bool has_tasks;  /* a setup has left something to do for the administrator */
} store_t;

/* Locks and reads the directory.  False: stderr has the reason.  store_close must follow in both cases. */
bool store_open (store_t *self, const char *directory);
void store_close (store_t *self);

/* Makes all later requests use the key of the directory's operator, whatever the environment says.  Returns
 * the endpoints of the replicas, which the caller frees.  NULL: stderr has the reason. */
char *store_use_operator (store_t *self);

/* Notes that all daemons have the revision, and gives the databases the passwords that have waited for
 * this. */
ctl_status_t store_verified (store_t *self, const ctl_options_t *options);

/* Plans the next layout, sets its new databases up, and writes all files. */
ctl_status_t store_advance (store_t *self, const ctl_options_t *options);

#endif
