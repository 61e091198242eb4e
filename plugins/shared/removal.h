/* SPDX-License-Identifier: Apache-2.0 */
/*
 * removal.h - the reasons for which both plugins refuse `txctl setup --remove`.
 */
#ifndef SHARED_REMOVAL_H
#define SHARED_REMOVAL_H

#define REMOVAL_HAS_BRANCH                                                                                   \
    "a branch is open or prepared in this database: stop the applications, and let an agent end their "      \
    "branches (txctl in-doubt); nothing was changed"
#define REMOVAL_HAS_AGENT "an agent serves this database: stop it and its standbys; nothing was changed"
#define REMOVAL_HAS_EVIDENCE                                                                                 \
    "the database has markers that a coordinator or an operator may need: let an agent serve it until "      \
    "txctl status is healthy. For a clone, or if the cluster is gone, add --force; nothing was changed"
#define REMOVAL_IS_NEEDED                                                                                    \
    "the database is already set up for txcoord, so another cluster may need it: choose another database. "  \
    "If no cluster does, run: txctl setup --remove --force URL"

#endif
