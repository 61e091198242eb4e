/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schema.h - the version of txcoord's tables and routines, which each database stores.
 *
 * A release that raises SCHEMA_VERSION must still serve the version before it.  Then the agents can be
 * upgraded one by one, and `txctl setup` can follow while they run.
 */
#ifndef SHARED_SCHEMA_H
#define SHARED_SCHEMA_H

#include <inttypes.h>
#include <stdio.h>

#include <txcoord/txc_rm.h>

#include "base/version.h"

enum { SCHEMA_OLDEST = SCHEMA_0_5 }; /* the oldest version that an agent serves */

/* Sets the error for a database whose version this program cannot use. */
static inline void schema_refuse (uint64_t version, txc_rm_error_t *error)
{
    *error = (txc_rm_error_t){.code = TXC_ECONFIG};
    snprintf (error->text, sizeof error->text,
              "txcoord's schema in this database has version %" PRIu64
              ", and this program has version %d: %s",
              version, SCHEMA_VERSION,
              version > SCHEMA_VERSION ? "upgrade txcoord on this machine" : "run txctl setup");
}

/* Returns false, with TXC_ECONFIG in *error, if this program cannot serve a database with this version. */
static inline bool schema_is_served (uint64_t version, txc_rm_error_t *error)
{
    if (version >= SCHEMA_OLDEST && version <= SCHEMA_VERSION)
        return true;
    schema_refuse (version, error);
    return false;
}

#endif
