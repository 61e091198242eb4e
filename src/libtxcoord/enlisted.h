/*
 * enlisted.h - enlisted connections, as the library's files share them.
 *
 *   enlist.c      the connections of a transaction, and what the session asks to be done with them
 *   greeting.c    what sessions were asked for before
 *   script.c      a piece of work as SQL, one statement after the other: which comes next
 *   script_pg.c   PostgreSQL's
 *   script_my.c   MariaDB's and MySQL's
 *   script_call.c what is no SQL: over at once
 */
#ifndef LIBTXCOORD_ENLISTED_H
#define LIBTXCOORD_ENLISTED_H

#include <stdbool.h>

#include <txcoord/txc_enlist.h>

#include "core/common/work.h"

enum { SQL_SIZE = 1536, BRANCH_NAME_SIZE = 300 };

#define ENLISTED_IS_BUSY "the connection is in a transaction of its own: commit or roll it back first"

/* The scripts of enlisting; all others are work that the transaction asks for, by work_op_t. */
enum { SCRIPT_GREET = WORK_NONE, SCRIPT_BEGIN = WORK_EXEC };

/* What a greeting tells of the database session behind a connection. */
typedef struct greeted {
    bool own;          /* PostgreSQL: no pooler gives the connection another session for each transaction */
    bool writes;       /* PostgreSQL: its last branch did */
    bool may_idle;     /* PostgreSQL: it has no limit for that in a transaction */
    char id[40];       /* as evidence has it */
    char detached[32]; /* PostgreSQL: likewise, of a branch that is prepared, and so in no session */
    char where[40];    /* PostgreSQL: system identifier and timeline; MariaDB: start of the server */
    char user[64];     /* PostgreSQL: as whom it works */
    char role[64]; /* whom a branch that is prepared there is to belong to; "": to whoever the session is */
    char identity[EVIDENCE_MAX + 1]; /* of the copy of the data, as its agent's plugin spells it; "": not
                                            known */
} greeted_t;

/* An enlisted connection with the branch on it. */
typedef struct enlisted {
    struct enlisted *next;
    char rm[RM_NAME_MAX + 1];
    txc_enlist_driver_t driver;
    void *arg;
    uint8_t isolation;           /* txc_isolation_t that the branch is to have */
    uint64_t left_ms;            /* of the transaction's time, when the branch begins */
    bool failed;                 /* the application said so */
    bool wrote;                  /* as far as is known */
    bool read_only;              /* a driver with calls: it voted so, and is over */
    bool begun;                  /* PostgreSQL: the greeting has begun the branch's transaction */
    char name[BRANCH_NAME_SIZE]; /* of the branch as SQL wants it: a gid, an XID */
    char gid[BRANCH_NAME_SIZE];
    char before[BRANCH_NAME_SIZE]; /* PostgreSQL: of the branch that was committed there before */
    char began[24];    /* PostgreSQL: when the branch's transaction began, in seconds since 1970 */
    char own_role[96]; /* the session's, to go back to; "": it was not left */
    greeted_t session;
    char xid[24];
    /* the script that runs */
    uint8_t op; /* work_op_t, or SCRIPT_* */
    bool prepared;
    bool doubtful; /* a try of this script may have done it, whatever it answered */
    bool found;    /* the branch's transaction, on its connection, when this script began to end it */
    bool gone;     /* it was not found there */
    bool over;
    int step, tries;
    uint8_t finished; /* what it came to, while the session goes back to its role */
    char sql[SQL_SIZE];
    work_done_t done;
} enlisted_t;

/* What this thread learnt of the session when a branch was enlisted on it a moment ago; false: nothing. */
bool greeting_recall (enlisted_t *self);
void greeting_save (const enlisted_t *self);
/* The branch on this session was prepared, or had only read. */
void greeting_note_prepared (const enlisted_t *self, bool wrote);

/* Begins a script; self->sql is its first statement, unless it is over at once. */
void script_begin (enlisted_t *self, uint8_t op, bool prepared);
/* The statement's reply: self->sql is the next one, or self->over is set and self->done tells the result. */
void script_next (enlisted_t *self, const txc_sql_reply_t *reply);

/* The dialects: step 0 has no reply. */
void script_pg (enlisted_t *self, const txc_sql_reply_t *reply);
void script_my (enlisted_t *self, const txc_sql_reply_t *reply);
void script_call (enlisted_t *self);

/* For dialects. */
void script_sql (enlisted_t *self, int step, const char *format, ...) __attribute__ ((format (printf, 3, 4)));
void script_end (enlisted_t *self, work_status_t status);
/* Keeps why, once: the reply's error, or a text. */
void script_blame (enlisted_t *self, int code, const txc_sql_reply_t *reply, const char *text);
/* The same, and ends the script: nothing has begun. */
void script_fail (enlisted_t *self, int code, const txc_sql_reply_t *reply, const char *text);

/* What a transaction's handle does with its enlisted connections. */
struct txc_tx;
/* Carries out everything that the session asks for. */
void enlist_work (struct txc_tx *tx);
/* Gives all of them back. */
void enlist_release (struct txc_tx *tx);

#endif
