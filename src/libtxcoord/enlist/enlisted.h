/*
 * enlisted.h - enlisted connections, as the library's files share them.
 *
 *   enlist.c      the connections of a transaction; runs the work that the session requests
 *   session_cache.c    a cache of facts about database sessions
 *   script.c      scripts: each runs one operation, as a sequence of SQL statements
 *   script_pg.c   the scripts for PostgreSQL
 *   script_my.c   the scripts for MariaDB and MySQL
 *   script_call.c the operations of drivers without SQL
 */
#ifndef LIBTXCOORD_ENLIST_ENLISTED_H
#define LIBTXCOORD_ENLIST_ENLISTED_H

#include <stdbool.h>

#include <txcoord/txc_enlist.h>
#include <txcoord/txc_rm.h>

#include "core/protocol/work.h"
#include "dialect/my_sql.h"
#include "libtxcoord/enlist/session_cache.h"

enum { SQL_SIZE = 2048, BRANCH_NAME_SIZE = 300 };

#define ENLISTED_IS_BUSY "the connection is in a transaction of its own: commit or roll it back first"

/* This script enlists a connection.  Any other script is named by the work_op_t that the session requests. */
enum { SCRIPT_BEGIN = WORK_EXEC };

/* PostgreSQL: the state of an enlisted branch. */
typedef struct pg_enlisted {
    /* The session's pid, role, time in seconds and value of txcoord.committed, as they were when the branch
     * began. */
    uint64_t pid;
    char role[64], began[24], before[TXC_SQL_VALUE_SIZE];
    int next; /* the running step's next statement; 0: all have been sent */
} pg_enlisted_t;

/* MariaDB and MySQL: the state of an enlisted branch. */
typedef struct my_enlisted {
    char schema[MY_QUOTED_SIZE]; /* the quoted name of the database with the procedures */
    bool joins;                  /* the server takes several statements as one */
    bool marked;                 /* the branch has inserted its marker */
    uint64_t tested_lock;        /* the agent's lock that was held when the branch began */
    /* The running script has sent so many of its statements, and has read so many warnings. */
    int sent, warnings;
} my_enlisted_t;

/* An enlisted connection with the branch on it. */
typedef struct enlisted {
    struct enlisted *next;
    char rm[RM_NAME_MAX + 1];
    txc_enlist_driver_t driver;
    void *arg;
    /* From the session, set before SCRIPT_BEGIN. */
    txc_rm_key_t key;               /* of the branch's marker */
    uint64_t lock;                  /* the agent's lock; refreshed from the directory before each script */
    uint64_t database;              /* the identity of the database that the agent serves */
    bool markers;                   /* branches of this resource manager insert markers */
    uint8_t isolation;              /* txc_isolation_t that the branch is to have */
    uint64_t left_ms;               /* of the transaction's time, when the branch begins */
    bool failed;                    /* the application has said that a statement failed */
    bool read_only;                 /* TXC_DIALECT_CALLS: the branch has voted read-only, and has ended */
    char name[BRANCH_NAME_SIZE];    /* the branch's XID, as MariaDB's XA statements want it */
    char gid[BRANCH_NAME_SIZE];     /* gtrid ":" bqual */
    session_cache_t *session_cache; /* of the transaction's engine */
    cached_session_t session;
    pg_enlisted_t pg;
    my_enlisted_t my;
    /* the script that runs */
    uint8_t op; /* work_op_t, or SCRIPT_* */
    bool prepared;
    bool doubtful; /* the script has sent a statement that may have committed the branch */
    bool found;    /* the script has found the branch still open on its connection */
    bool gone;     /* the script has found that the application's own SQL ended the branch */
    bool over;
    int step, tries;
    char sql[SQL_SIZE];
    work_done_t done;
} enlisted_t;

/* Begins a script.  Then self->sql is the first statement, or self->over is set if there is nothing to
 * run. */
void script_begin (enlisted_t *self, uint8_t op, bool prepared);
/* Takes a statement's reply.  Then self->sql is the next one, or self->over is set and self->done is valid.
 */
void script_next (enlisted_t *self, const txc_sql_reply_t *reply);

/* The dialects: step 0 has no reply. */
void script_pg (enlisted_t *self, const txc_sql_reply_t *reply);
void script_my (enlisted_t *self, const txc_sql_reply_t *reply);
void script_call (enlisted_t *self);

/* For dialects. */
void script_sql (enlisted_t *self, int step, const char *format, ...) __attribute__ ((format (printf, 3, 4)));
void script_end (enlisted_t *self, work_status_t status);
/* Keeps the script's first error: this text, or else the reply's. */
void script_set_reason (enlisted_t *self, int code, const txc_sql_reply_t *reply, const char *text);
/* Keeps the error in the same way, and ends the script with WORK_ERROR. */
void script_fail (enlisted_t *self, int code, const txc_sql_reply_t *reply, const char *text);

struct txc_tx;
/* Runs all the work that the session requests on the transaction's connections, and reports the results. */
void enlist_work (struct txc_tx *tx);
/* Gives the transaction's connections back to the application. */
void enlist_release (struct txc_tx *tx);

#endif
