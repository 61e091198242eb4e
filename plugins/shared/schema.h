/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schema.h - the version of txcoord's tables and routines, which each database stores.
 *
 * A database stores two numbers:
 *
 *   - The required version: an agent of an older one cannot serve this schema, and refuses it.  The function
 *     txcoord.version() returns it, and txcoord_database has it.  It stays while older agents find all that
 *     they call, so that `txctl setup` can run beside them.
 *   - The true version.  In PostgreSQL it is a comment in that function.  In MariaDB and MySQL it ends the
 *     name of a procedure, because a new column would have to wait for all prepared branches.  Schemas before
 *     0.7 lack this number.  Agents refuse them, and the setup upgrades them.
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
#include "shared/findings.h"

enum {
    SCHEMA_OLDEST = SCHEMA_0_7,  /* the oldest version that an agent serves */
    SCHEMA_REQUIRED = SCHEMA_0_5 /* the required version that the setup stores */
};

/* Sets the error for a database whose version is later than this program's. */
static inline void schema_refuse (uint64_t version, txc_rm_error_t *error)
{
    *error = (txc_rm_error_t){.code = TXC_ECONFIG};
    snprintf (error->text, sizeof error->text,
              "txcoord's schema in this database has version %" PRIu64
              ", and this program has version %d: upgrade txcoord on this machine",
              version, SCHEMA_VERSION);
}

/* Returns false, with TXC_ECONFIG in *error, if this program cannot serve a database with these numbers. */
static inline bool schema_is_served (uint64_t required, uint64_t version, txc_rm_error_t *error)
{
    if (required > SCHEMA_VERSION) {
        schema_refuse (required, error);
        return false;
    }
    if (required < SCHEMA_REQUIRED || version < SCHEMA_OLDEST) {
        *error = (txc_rm_error_t){.code = TXC_ECONFIG,
                                  .text = "txcoord's schema in this database is incomplete, or older than "
                                          "that of txcoord 0.7: run txctl setup"};
        return false;
    }
    return true;
}

/* Reports the check "schema".  missing: the objects that the database lacks although its version has them, or
 * "". */
static inline void schema_report (const findings_t *findings, const char *missing)
{
    char text[400];
    snprintf (text, sizeof text, "these parts of txcoord's schema are missing or not granted: %.300s",
              missing);
    findings_judge (findings, *missing, "txcoord's schema has all tables and routines of its version",
                    &(txc_rm_finding_t){.check = "schema",
                                        .result = TXC_RM_FAILURE,
                                        .text = text,
                                        .consequence = "the work that needs them fails",
                                        .remedy = "run txctl setup URL, and the grants that it prints"});
}

#endif
