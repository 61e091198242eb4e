/* SPDX-License-Identifier: Apache-2.0 */
/*
 * history.h - the transactions that have ended, kept for later queries and for the sweeps of markers.
 *
 * The history can hold millions of entries, so an entry has only 32 bytes.  It has one or both of two
 * purposes:
 *
 *   - An entry with `decides` tells how a transaction has ended.  A commit has one such entry for each
 *     branch, and a rollback has a single one.  The entries of one transaction that were added in one slot
 *     form a group.  A later group replaces an earlier one.
 *   - An entry with `due` tells the sweep of one database to delete a marker.
 *
 * The entries are stored in blocks, in the order of the log.  A full block is sorted and sealed.  From then
 * on it never changes, is shared with checkpoints, and is forgotten as a whole.  Due entries that a database
 * has not swept yet are copied out before that.  So a database that is down loses nothing, and does not stop
 * the forgetting.
 */
#ifndef CORE_COORDINATOR_STATE_HISTORY_H
#define CORE_COORDINATOR_STATE_HISTORY_H

#include <stddef.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/list.h"
#include "base/parts.h"
#include "core/protocol/message.h"

enum { PAST_COMMITTED, PAST_ROLLED_BACK, PAST_MIXED, PAST_HAZARD };

/* The code of each of these outcomes. */
extern const int past_codes[PAST_HAZARD + 1];

enum {
    DUE_NEVER,     /* the entry is of no concern to the sweep */
    DUE_COMMITTED, /* the database must have the marker, or it has lost the commit */
    DUE_HEURISTIC, /* the database may have the marker */
    DUE_UNSURE     /* without the marker, the database has lost the commit, unless the branch has only read */
};

typedef struct past {
    uint64_t session;
    uint64_t token;
    uint64_t n : 50;
    uint64_t letter : 3;  /* gtrid_letter, counted from MODE_2PC */
    uint64_t decides : 1; /* the entry belongs to a group, so the next four fields are valid */
    uint64_t commit : 1;
    uint64_t outcome : 2; /* PAST_*, of the whole transaction */
    /* No branch can have committed in one phase, usually because there are several. */
    uint64_t multi_branch : 1;
    uint64_t listed : 1; /* the Commit lists this branch */
    uint64_t due : 2;    /* DUE_* */
    uint64_t unused : 3;
    uint64_t slot : 48; /* in which the entry was added */
    uint64_t rm : 16;   /* the number of the resource manager (state_rm_t); 0: it is not on record */
} past_t;

/* Compares two entries for qsort: by slot, then by token. */
int past_by_slot (const void *left, const void *right);

#define PAST_N(n)       ((n) & ((UINT64_C (1) << 50) - 1))
#define PAST_SLOT(slot) ((slot) & ((UINT64_C (1) << 48) - 1))

/* The due entries of one resource manager. */
typedef struct history_rm {
    uint64_t swept_slot;     /* of the database's cursor, from the latest Swept record */
    uint64_t last_slot;      /* of the latest due entry */
    uint64_t forgotten_slot; /* of the latest due entry that was forgotten */
    buffer_t unswept;        /* the entries after swept_slot that have outlived their blocks, oldest first */
} history_rm_t;

typedef struct history {
    list_t blocks;      /* oldest first; the last one takes new entries */
    size_t count;       /* of the entries in the blocks */
    uint64_t forgotten; /* groups of sessions up to this number may have been forgotten */
    history_rm_t *rms;  /* by number, from 1 */
    uint32_t n_rms;
} history_t;

typedef void (history_visit_fn) (void *arg, const past_t *past);

void history_init (history_t *self);
void history_fini (history_t *self);

/* Adds an entry, whose slot must not be below that of the last one.  newest is the highest number of a
 * session so far. */
void history_add (history_t *self, uint64_t newest, const past_t *past);

/* Copies the latest group of this transaction, and returns its size.  0: there is none. */
uint32_t history_find (const history_t *self, uint64_t session, uint64_t n, past_t group[BRANCHES_MAX]);

/* Ends the current block, so that later entries are forgotten separately from earlier ones. */
void history_seal (history_t *self);

/* Forgets the blocks whose entries were all added up to this slot.  Calls gone for each entry of a group. */
void history_forget (history_t *self, uint64_t slot, history_visit_fn *gone, void *arg);

/* --- sweeps --- */

/* Returns the state of a resource manager, which is all 0 if it never had a due entry or a cursor. */
const history_rm_t *history_rm (const history_t *self, uint32_t rm);

/* Records the cursor of a resource manager, and forgets its unswept entries up to this slot. */
void history_swept (history_t *self, uint32_t rm, uint64_t slot);

/* Makes every entry so far no longer due, and forgets all cursors and unswept entries. */
void history_cancel_sweeps (history_t *self);

/* Visits the due entries of a resource manager after this slot, block by block, but in no order within a
 * block. Begins no further block after it has visited more than `enough` entries. */
void history_each_due (const history_t *self, uint32_t rm, uint64_t slot, size_t enough,
                       history_visit_fn *visit, void *arg);

/* Returns how many entries of a resource manager after this slot have outlived their blocks. */
size_t history_count_unswept (const history_t *self, uint32_t rm, uint64_t slot);

/* True if an entry that has outlived its block says that this branch must commit. */
bool history_is_unswept (const history_t *self, uint32_t rm, uint64_t session, uint64_t n, uint64_t token);

/* --- checkpoints --- */

/* history_save appends the headers and the unswept entries to the buffer, and the blocks to parts.
 * history_load reads both from one piece of memory, and returns false if they are damaged. */
void history_save (const history_t *self, buffer_t *headers, parts_t *entries);
bool history_load (history_t *self, const uint8_t *bytes, size_t size);

/* Compares two numbers for qsort. */
static inline int history_order (uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

#endif
