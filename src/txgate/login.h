/* SPDX-License-Identifier: Apache-2.0 */
/*
 * login.h - decides who may use the console, and whose values that user may see.
 *
 *   the key of a monitor, or of an operator without rm=   no values
 *   the key of an operator with rm=                       those that the daemons give to this key
 *   the token                                             those that the daemons give to txgate itself
 *
 * The token is in a file that only txgate's own user can read, so its holder could ask the daemons anyway.
 */
#ifndef TXGATE_LOGIN_H
#define TXGATE_LOGIN_H

#include "admin/admin.h"
#include "txgate/api.h"

/* Reads the token from this file, or makes the file with a new token.  Call it before the server starts.
 * Returns TXC_OK, or TXC_ECONFIG with *error. */
int login_load_token (const char *file, errinfo_t *error);

/* Makes a token for a txgate without a keyring.  It is valid until a keyring appears.  Returns the path of
 * its file, or NULL with *error.  Call it before the server starts, and login_remove_token at the end. */
const char *login_make_token (errinfo_t *error);
void login_remove_token (void);

/* Returns the token that is valid now, or NULL.  Any thread. */
const char *login_token (void);

/* The user of one request. */
typedef struct login {
    const admin_viewer_t *reader; /* for whom to ask the daemons; NULL: the user may see no values */

    /* The rest is what `reader` points to. */
    admin_viewer_t viewer;
    key_files_t files;
    char *rms;
} login_t;

/* Returns false if the secret is neither the token, nor the key of a monitor or an operator.  Otherwise
 * login_end must follow, and *self must not move until then.  Any thread. */
bool login_begin (login_t *self, const char *secret);
void login_end (login_t *self);

#endif
