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
#include "txctl/apply/plan.h"
#include "txctl/ctl.h"
#include "txctl/files.h"

typedef struct store {
    files_t files;
    int lock;
    json_t *state; /* owns the texts of the layout that was read */
    description_t description;
    layout_t layout; /* revision 0: the cluster is new */
    installed_t installed;
    bool has_edited_password; /* the operator has written a new password into a file */
    bool is_checked; /* this run has checked the settings and the logins, apart from databases without a setup
                      */
    buffer_t said;   /* see setup_options_t */
    bool has_tasks;  /* a setup has left something to do for the administrator */
    bool has_refused_login; /* the check has warned of one, and the operator has not given --force */
    bool is_finishing;      /* the latest revision was not verified when this run began */
    bool is_repair;         /* this run replaces a replica, which no unsafe database may delay */
} store_t;

/* Locks and reads the directory.  False: stderr has the reason.  store_close must follow in both cases. */
bool store_open (store_t *self, const char *directory);
void store_close (store_t *self);

/* Makes all later requests use the key of this layout's operator, whatever the environment says.  Returns
 * the endpoints of the replicas, which the caller frees.  NULL: stderr has the reason. */
char *store_use_operator (store_t *self, const layout_t *layout);

/* Gives the databases the passwords that have waited until all daemons have the revision. */
ctl_status_t store_set_passwords (store_t *self, const ctl_options_t *options);

/* Notes in memory that all daemons have the revision. */
void store_note_verified (store_t *self);

/* Plans and checks the next layout, and makes it the store's.  Changes no file and no database. */
ctl_status_t store_preview (store_t *self, const ctl_options_t *options);

/* Plans and checks the next layout, sets its new databases up, and writes all files. */
ctl_status_t store_advance (store_t *self, const ctl_options_t *options);

#endif
