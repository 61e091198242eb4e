/* SPDX-License-Identifier: Apache-2.0 */
/*
 * version.h - the versions of the formats, of the cluster, and of the schema in the databases.
 *
 * The formats on the wire and on disk have one number.  It covers frames, results of statements, segments of
 * logs, and their contents (the kinds of messages, records and entries).  A program writes VERSION_WRITES,
 * and reads every version up to VERSION_READS.  A new version is introduced over two releases:
 *
 *   release A   writes 2, reads 2
 *   release B   writes 2, reads up to 3
 *   release C   writes 3, reads up to 3
 *
 * So each release works together with the previous and the next one, also within one group, and can be
 * downgraded by one release.  (A segment has only one version.  The first release that writes a new version
 * must therefore begin a new segment when it opens a log.)
 */
#ifndef BASE_VERSION_H
#define BASE_VERSION_H

/* Tests override these two numbers to build a future release. */
#ifndef VERSION_WRITES
#define VERSION_WRITES 2
#endif
#ifndef VERSION_READS
#define VERSION_READS 2
#endif

/* Version 1 (txcoord 0.2) had no commit markers.  Its messages and records cannot be converted. */
#define VERSION_OLDEST 2

_Static_assert(VERSION_WRITES <= VERSION_READS && VERSION_READS < 128,
               "a program reads what it writes; a frame's version is one byte");

/* True if this program can read data of this version. */
#define VERSION_IS_READ(version) ((version) >= VERSION_OLDEST && (version) <= VERSION_READS)

/* The version of a cluster is the lowest one among its replicas and agents, and the leader keeps it in the
 * log. A feature that needs other daemons waits for its version, instead of having a flag of its own. */
enum {
    CLUSTER_0_6 = 1, /* only in a log without a version; such daemons send none, and are refused */
    CLUSTER_0_7 = 2, /* the replication barrier, and the refusal of unsafe settings */
    CLUSTER_OLDEST = CLUSTER_0_7,
    CLUSTER_VERSION = CLUSTER_0_7
};

/* The version of txcoord's tables and routines in one database, which `txctl setup` raises.  A feature that
 * needs a routine waits for its version.  plugins/shared/schema.h tells how a database stores it. */
enum {
    SCHEMA_0_5 = 1,
    SCHEMA_0_6 = 2, /* serializable transactions, and the repair of MariaDB's binary log */
    SCHEMA_0_7 = 3, /* the setup saves the first position for that repair */
    SCHEMA_0_8 = 4, /* the routines of 0.7, without those that served only programs of 0.6 */
    SCHEMA_VERSION = SCHEMA_0_8
};

#endif
