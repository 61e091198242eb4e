/* SPDX-License-Identifier: Apache-2.0 */
/*
 * preflight.h - finds wrong settings, refused logins and unsafe databases before a revision is written.
 *
 * Only the daemons know all their settings.  So the files of the next layout go into a temporary directory,
 * where the programs txcoord and txagent of this machine check them.  What this machine lacks, such as a
 * plugin, is left to the script `install`, which checks the settings again.
 */
#ifndef TXCTL_APPLY_PREFLIGHT_H
#define TXCTL_APPLY_PREFLIGHT_H

#include "txctl/apply/description.h"

typedef struct preflight_options {
    const char *directory; /* of the cluster, for messages */
    const char *plugins;   /* directories, separated by ':'; NULL for the default */
    bool may_refuse;       /* false: wrong settings and refused logins are warnings */
    bool needs_all_logins; /* a refused login is an error, even if its agent will not restart */
    bool needs_safety;     /* a database in which the agent would refuse transactions is an error */
} preflight_options_t;

typedef enum preflight_result {
    PREFLIGHT_PASSED,
    PREFLIGHT_LOGIN_REFUSED, /* but the revision does no harm, because it does not restart this agent */
    PREFLIGHT_FAILED         /* a daemon would get wrong settings, not log in again, or refuse transactions */
} preflight_result_t;

/* stderr has the reason of a failure, and also the warnings.  Databases that are not set up yet are left
 * out. */
preflight_result_t preflight_check (description_t *description, const layout_t *next,
                                    const preflight_options_t *options);

#endif
