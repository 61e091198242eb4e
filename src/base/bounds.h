/* SPDX-License-Identifier: Apache-2.0 */
/*
 * bounds.h - every bound of the product that is not configuration.
 */
#ifndef BASE_BOUNDS_H
#define BASE_BOUNDS_H

enum {
    GTRID_MAX = 64,         /* bytes of a gtrid's text, X/Open's MAXGTRIDSIZE */
    BQUAL_MAX = 64,         /* bytes of a bqual's text */
    RM_NAME_MAX = 31,       /* [a-z0-9_-]+ ; with '.' and the token it fits a bqual */
    SCHEMA_MAX = 192,       /* the name of a database in MariaDB and MySQL: 64 characters of up to 3 bytes */
    STANDBY_NAME_MAX = 63,  /* of a database's standby, in printable ASCII */
    AGENT_NAME_MAX = 31,    /* with the same characters as a resource manager's name */
    CLIENT_NAME_MAX = 63,   /* bytes of an application's name for operators */
    ENDPOINT_MAX = 127,     /* bytes of a ZeroMQ endpoint */
    BRANCHES_MAX = 32,      /* branches of one transaction */
    SNAPSHOT_RMS_MAX = 256, /* databases of one snapshot */
    RMS_MAX = 255,          /* resource managers of one agent */
    DIRECTORY_MAX = 16384,  /* resource managers of one cluster */
    ROSTER_AGENTS_MAX = 8,  /* agents of one database that the participants of a three-phase commit know */
    ROSTER_MAX = 40000,     /* bytes of the list of these participants */
    AGENT_QUEUE_BYTES = 16 << 20, /* of one key's first statements that wait at an agent for a connection */
    AGENTS_MAX = 256,             /* agents of one cluster */
    REPLICAS_MAX = 7,             /* members of a group: 5, and two on their way in or out */
    LABEL_MAX = 95,               /* bytes of an application's name for a transaction */
    TRACEPARENT_SIZE = 55,        /* bytes of a traceparent of W3C Trace Context */
    TEXT_MAX = 255,               /* bytes of an error's text on its way between processes */
    SQLSTATE_MAX = 5,
    CONSTRAINT_MAX = 64,              /* bytes of the name of a violated constraint */
    LOCK_WAITS_MAX = 1024,            /* waits for locks in one report of an agent */
    WINDOW = 65536,                   /* transactions of a session beyond its low-water mark */
    SESSIONS_NAMED = 4096,            /* sessions that one heartbeat of an agent asks about */
    SWEEP_MAX = 1000,                 /* markers that one sweep deletes */
    MARKERS_MAX = 200000,             /* markers that one scan of a database reads */
    KV_NAME_MAX = 127,                /* bytes of the name of an entry or a lock */
    KV_DATA_MAX = 4096,               /* bytes of an entry's data */
    KV_ITEMS_MAX = 8192,              /* bytes of the guards and entries of one transaction */
    KV_WINDOW = 4096,                 /* kv changes of a session beyond its low-water mark */
    RECORD_MAX = 8256 + KV_ITEMS_MAX, /* bytes of one encoded log record */
    PEER_FRAME_MAX = 6 << 20,         /* bytes of a frame to a daemon: MARKERS_MAX markers fit into it */
    FRAME_MAX = 64 << 20,             /* bytes of one wire frame */
    CHECKPOINT_MAX = 1 << 30,         /* bytes of the state that a replica takes from another one */
    STATEMENT_MAX = 1 << 20           /* bytes of a statement with its parameters */
};

#define FORMAT_ID 0x54584331 /* "TXC1": the formatID of our XIDs, positive in 31 bits */

#endif
