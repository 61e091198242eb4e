/* SPDX-License-Identifier: Apache-2.0 */
/*
 * setup.h - prepares a database for an agent, with the plugin that its URL names.
 *
 * The plugin has the SQL.  This module makes and stores the passwords, and writes
 * the section for txagent.cfg.
 */
#ifndef PLUGIN_SETUP_H
#define PLUGIN_SETUP_H

#include <stdio.h>

#include <txcoord/txc_rm.h>

#include "base/buffer.h"
#include "core/protocol/message.h"

/* A caller that runs the agent itself.  It has the passwords, and takes the plugin's settings in place of a
 * section.  Its notes are only the tasks. */
typedef struct setup_host {
    const char *const *passwords; /* by TXC_RM_WORK and TXC_RM_RECOVERY */
    void (*setting) (void *arg, const char *key, const char *value);
    void *arg;
} setup_host_t;

typedef struct setup_options {
    txc_rm_setup_t database; /* without its callbacks */
    const char *plugins;     /* directories, separated by ':'; NULL for the default */
    const char *rm;          /* the name of the section; NULL: the name of the plugin */
    const char *accepted;    /* the checks that the operator accepts (base/accept.h); they make no tasks */
    const char *passwords;   /* the directory of the password files; NULL: new passwords go to `notes` */
    /* That directory relative to txagent.cfg, if the caller moves the files and installs the section itself.
     * Every account must then have a file.  NULL: the administrator does both. */
    const char *passwords_as;
    const setup_host_t *host; /* can be NULL */
    /* Agents already serve the database.  A server that lacks their recovery account is then refused. */
    bool is_served;
    /* An administrator has run the two scripts.  The setup connects to nothing, and only writes the section.
     * Each account must have a file in `passwords`. */
    bool is_prepared;
    FILE *out;   /* gets the section for txagent.cfg, or the SQL of a dry run */
    FILE *notes; /* gets what the administrator should know or do, and a dry run's section */
    /* The notes that earlier setups of this command have printed, each with a NUL byte.  They are not
     * repeated for the same server.  May be NULL. */
    buffer_t *said;
} setup_options_t;

typedef struct setup_result {
    uint32_t n_tasks; /* things that the administrator must still do */
    bool has_new_account;
} setup_result_t;

/* Returns TXC_OK, or sets error: TXC_EINVAL or TXC_ECONFIG (the options), TXC_EVERSION, TXC_EIO, or a code of
 * txc_rm_setup_fn. */
int setup_run (const setup_options_t *options, setup_result_t *result, errinfo_t *error);

enum { SETUP_PASSWORD_SIZE = 256 };

void setup_draw_password (char password[SETUP_PASSWORD_SIZE]);

#endif
