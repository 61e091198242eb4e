/* SPDX-License-Identifier: Apache-2.0 */
/*
 * core_database.h - a database in memory, for the unit tests of an agent's core.
 *
 * It carries out work items (core/protocol/work.h) as a correct plugin would.  The
 * struct has no pointers, so an assignment makes a backup or restores one.
 */
#ifndef UNIT_CORE_DATABASE_H
#define UNIT_CORE_DATABASE_H

#include "core/protocol/participant_row.h"
#include "core/protocol/work.h"

enum { DB_ROWS = 256, DB_PARTICIPANTS = 64 };

typedef enum db_state {
    DB_NONE,     /* the database knows nothing of the branch */
    DB_OPEN,     /* an enlisted branch is open in its application's session */
    DB_HELD,     /* the branch is prepared, and still in its application's session */
    DB_PREPARED, /* the branch is prepared, and anybody can end it */
    /* The branch has ended, and its marker has this state: */
    DB_COMMITTED,
    DB_ONE_PHASE,
    DB_REFUSED,
    DB_LOST,
    DB_UNSURE
} db_state_t;

typedef struct db_row {
    gtrid_t gtrid;
    uint64_t token;
    uint8_t state; /* db_state_t */
} db_row_t;

typedef struct db_participant {
    gtrid_t gtrid;
    uint64_t token; /* 0: the place is free */
    row_state_t state;
    char roster[256];
} db_participant_t;

typedef struct db {
    uint64_t identity;
    bool markers, last_resource;
    cursor_t cursor, hold;
    db_row_t rows[DB_ROWS];
    db_participant_t participants[DB_PARTICIPANTS];
} db_t;

db_state_t db_state (const db_t *self, const gtrid_t *gtrid, uint64_t token);

/* Puts a branch into a state, as its application or an administrator would. */
void db_set (db_t *self, const gtrid_t *gtrid, uint64_t token, db_state_t state);

unsigned db_count (const db_t *self, db_state_t state);

/* Returns a branch's row of three-phase commit, or NULL. */
db_participant_t *db_participant (db_t *self, const gtrid_t *gtrid, uint64_t token);

unsigned db_count_participants (const db_t *self);

/* Prepares a branch, or commits it if the database is a last resource. */
void db_prepare (db_t *self, const branch_id_t *id);

/* Carries out a work item, except for the prepare that travels with a statement.  Sets done->status, marked,
 * body and scan.  The lists of a scan are valid until the next scan with the same id.rm. */
void db_run (db_t *self, const work_t *work, work_done_t *done);

#endif
