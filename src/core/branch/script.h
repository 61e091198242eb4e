/* SPDX-License-Identifier: Apache-2.0 */
/*
 * script.h - the scripts that begin and end an enlisted branch.
 *
 * A script runs one operation on one connection, and does no I/O.  It makes a step,
 * reads the step's reply, and then makes the next step or ends.  Bindings pass the codes
 * of a database on unchanged.  The scripts judge them, for all languages.
 *
 *   script.c       runs the script of the connection's dialect
 *   script_step.c  has the parts that all dialects share
 *   script_pg.c    is for PostgreSQL
 *   script_my.c    is for MariaDB and MySQL
 *   script_xa.c    is for XA switches and Java's XAResource
 */
#ifndef CORE_BRANCH_SCRIPT_H
#define CORE_BRANCH_SCRIPT_H

#include <txcoord/txc_rm.h>
#include <txcoord/txc_steps.h>

#include "core/branch/pg_session.h"
#include "core/branch/script_my.h"
#include "core/protocol/work.h"

enum { SCRIPT_SQLS = PG_SQL_STATEMENTS, SCRIPT_TEXT_SIZE = 4096 };

#define SCRIPT_IS_BUSY "the connection is in a transaction of its own: commit or roll it back first"

/* Each script but these two is named by a work_op_t. */
enum {
    SCRIPT_BEGIN = WORK_EXEC,  /* enlists a connection */
    SCRIPT_RESTORE = WORK_NONE /* restores the role of a session whose prepared branch is left to the agent */
};

typedef enum script_turn : uint8_t {
    TURN_IDLE,    /* No script runs. */
    TURN_STEP,    /* The driver must run the step.  Its caller then sets TURN_REPLY. */
    TURN_REPLY,   /* The script must read the reply. */
    TURN_RESULT,  /* The script is over, and nobody has taken its result yet. */
    TURN_OFFERED, /* The binding has got steps in advance, and may have run any of them. */
    TURN_VOTED    /* It has run the first step of the prepare, whose reply waits for the commit. */
} script_turn_t;

/* An enlisted connection, with the script that runs on it. */
typedef struct script {
    script_turn_t turn;

    /* The caller sets these before SCRIPT_BEGIN. */
    char rm[RM_NAME_MAX + 1], gtrid[GTRID_MAX + 1], bqual[BQUAL_MAX + 1];
    txc_connection_t connection;
    txc_rm_key_t key;  /* of the branch's marker */
    uint64_t database; /* the identity of the database that the agent serves */
    branch_proof_t proof;
    txc_isolation_t least_isolation; /* replaces the session's default, unless that is SERIALIZABLE */
    bool is_callee;                  /* the connection is given back when the branch is prepared */
    bool keeps_order;                /* see txc_rm_branch_options_t */
    bool is_read_only_root; /* the transaction has the option read_only, and this process has begun it */
    bool markers;           /* branches of this resource manager insert markers */
    uint64_t began_ms;
    uint64_t left_ms; /* of the transaction's time, at began_ms */
    pg_session_t pg;
    my_branch_t my;
    /* The caller keeps these three up to date. */
    uint64_t now_ms;
    uint64_t lock;              /* the agent's lock */
    txc_sql_reply_t last_error; /* of the program's last statement, as its driver describes it */

    /* The connection has no transaction and no branch of the library, so the application can use it again. */
    bool is_reusable;
    /* The session of PostgreSQL has kept the owner's role after the prepare, and needs its own one back. */
    bool must_restore_role;
    /* A branch of PostgreSQL has failed to insert its marker, because it is READ ONLY. */
    bool is_failed_reader;

    /* The script that runs, or has run last. */
    uint8_t op;          /* work_op_t, SCRIPT_BEGIN or SCRIPT_RESTORE */
    bool prepared;       /* the branch was prepared before this script */
    bool may_have_ended; /* the script has sent a statement that may have prepared or committed the branch */
    bool gone;           /* the script has found that the branch is no longer the connection's transaction */
    int state, tries;    /* each dialect has its own states; 0: no step was made yet */
    txc_step_t step;
    const char *sqls[SCRIPT_SQLS];
    char text[SCRIPT_TEXT_SIZE]; /* holds the statements of sqls */

    /* The result.  The status means:
     *   SCRIPT_BEGIN      OK: the branch is open.  Otherwise it is not.  The error TXC_ENOTREADY says that
     *                     the agent's lock was not held, and that the connection can try another one.
     *   PREPARE           OK: the branch is prepared, and `lock` is the lock that it has tested, or 0.
     *                     READ_ONLY: the branch has written nothing, and is still open.
     *                     ROLLED_BACK or HEURISTIC: the branch has ended so.  Otherwise it may be prepared.
     *   COMMIT_ONE_PHASE  OK, ROLLED_BACK or HEURISTIC: the branch has ended so.
     *                     ERROR: the commit was never sent.  Otherwise the branch may be committed.
     *   COMMIT, ROLLBACK  OK: the branch has ended so.  Otherwise the agent must end it, or find out how it
     *                     has ended.  `heur` says that this may have been against the decision. */
    work_done_t done;
} script_t;

/* Sets up the scripts of a connection.  Its isolation is the one with which the branch begins. */
void script_init (script_t *self, const char *rm, const txc_connection_t *connection);

/* Takes the directory's facts about the resource manager.  gtrid and bqual must be set. */
void script_take_entry (script_t *self, const rm_entry_t *entry);

/* Begins a script.  Afterwards it is in TURN_STEP or TURN_RESULT. */
void script_start (script_t *self, uint8_t op, bool prepared);

/* Reads the reply in self->step.  Afterwards the same holds as after script_start. */
void script_next (script_t *self);

/* True if the open branch will probably vote read-only.  A wrong guess only costs time. */
bool script_probably_reads (const script_t *self);

/* --- for the dialects --- */

/* reply is NULL at the start of a script. */
void script_pg (script_t *self, const txc_sql_reply_t *reply);
void script_my (script_t *self, const txc_sql_reply_t *reply);
void script_xa (script_t *self, const txc_sql_reply_t *reply);

/* If last_error tells how the program has ended the branch, it counts as the reply to the first step. */
void script_pg_take_last_error (script_t *self, const txc_sql_reply_t *error);

/* Makes an empty step, and enters the state that reads its reply. */
void script_step (script_t *self, int state);

/* These add a statement to the step. */
void script_add_text (script_t *self, const char *sql);
void script_add (script_t *self, const char *format, ...) __attribute__ ((format (printf, 2, 3)));

bool script_ok (const txc_sql_reply_t *reply);

/* Keeps the script's first error: this text, or else the reply's. */
void script_set_reason (script_t *self, int code, const txc_sql_reply_t *reply, const char *text);

/* Ends the script.  The connection may still have a transaction.  WORK_LOST becomes WORK_ERROR if a commit in
 * one phase was not sent. */
void script_end (script_t *self, work_status_t status);

/* Ends the script, and the connection is reusable. */
void script_end_reusable (script_t *self, work_status_t status);

/* Ends SCRIPT_BEGIN with this error.  The connection is as it was before. */
void script_refuse (script_t *self, int code, const txc_sql_reply_t *reply, const char *text);

/* Ends the script, because a part of the branch's work may be committed.  The text replaces any earlier
 * error. */
void script_end_mixed (script_t *self, heur_t heur, const char *text);

/* Ends the script, because the connection is lost. */
void script_lose (script_t *self, const txc_sql_reply_t *reply);

#endif
