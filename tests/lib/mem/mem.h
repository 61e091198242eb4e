/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mem.h - what the files of the in-memory resource manager share.
 *
 * This plugin is a store of keys and values for tests and benchmarks.  It has row
 * locks, prepared branches, markers, sessions, and faults on demand.  One mutex
 * protects a store.  The callers of all functions in this header have it.
 */
#ifndef MEM_MEM_H
#define MEM_MEM_H

#include <pthread.h>
#include <stdio.h>

#include <txcoord/txc_rm.h>

#include "base/hash.h"
#include "base/list.h"

/* --- faults --------------------------------------------------------------- */

typedef enum mem_point {
    MEM_POINT_EXECUTE,
    MEM_POINT_PREPARE,
    MEM_POINT_COMMIT,
    MEM_POINT_ROLLBACK,
    MEM_POINT_RECOVER,
    MEM_POINT_CONNECT, /* with the work account */
    MEM_POINTS
} mem_point_t;

typedef enum mem_action {
    MEM_NO_FAULT,
    MEM_ERROR,
    MEM_ROLLED_BACK,
    MEM_LOST,       /* the connection is lost before the operation */
    MEM_LOST_AFTER, /* the connection is lost after the operation */
    MEM_LATE,       /* the connection is lost, and the prepare runs MS later unless the session is ended */
    MEM_RETRY,
    MEM_HEURISTIC_COMMIT,
    MEM_HEURISTIC_ROLLBACK,
    MEM_SLOW /* the operation succeeds after MS */
} mem_action_t;

typedef struct mem_fault {
    mem_action_t action;
    uint32_t ms;
    uint32_t count; /* how often it will still happen; 0: always */
} mem_fault_t;

/* Returns the name of a point, or NULL after the last one. */
const char *mem_point_name (mem_point_t point);

/* Sets a fault from the words POINT ACTION [MS] [COUNT].  If they are wrong, returns false and writes the
 * reason into text, which has room for 256 bytes. */
bool mem_fault_set (mem_fault_t faults[MEM_POINTS], int n_words, char *const *words, char *text);

/* Returns the fault that is due at this point, and counts it. */
mem_fault_t mem_fault_take (mem_fault_t faults[MEM_POINTS], mem_point_t point);

/* --- the store ------------------------------------------------------------ */

typedef enum mem_state {
    MEM_ACTIVE,
    MEM_FAILED,    /* a statement has failed, so the branch can only be rolled back */
    MEM_PREPARING, /* its prepare will run late, in a session whose connection is lost */
    MEM_PREPARED,
    MEM_HEURISTIC /* the store has ended it by itself, and remembers this until `forget` */
} mem_state_t;

typedef struct mem_branch mem_branch_t;

typedef struct mem_row {
    hash_node_t node;
    char *key;
    char *value;          /* NULL: there is no such key */
    mem_branch_t *holder; /* of its lock */
} mem_row_t;

typedef struct mem_write {
    mem_row_t *row;
    char *value;
} mem_write_t;

/* The states of a marker.  These letters are also written to the file. */
typedef enum mem_mark {
    MEM_MARK_NONE = '-',
    MEM_MARK_COMMITTED = 'c',
    MEM_MARK_ONE_PHASE = 'o',
    MEM_MARK_REFUSED = 'r',
    MEM_MARK_LOST = 'l',
    MEM_MARK_UNSURE = 'u'
} mem_mark_t;

typedef struct mem_marker {
    hash_node_t node;
    txc_rm_key_t key;
    mem_mark_t state;
    /* The unfinished branch that has inserted the marker. NULL: the marker is committed. */
    mem_branch_t *holder;
} mem_marker_t;

typedef struct mem_cursor {
    list_t node;
    uint64_t rm;
    txc_rm_cursor_t cursor;
} mem_cursor_t;

struct mem_branch {
    hash_node_t node;
    int32_t format_id;
    char gtrid[65], bqual[65];
    txc_rm_key_t key;
    mem_marker_t *marker; /* NULL: it has inserted none */
    bool enlisted;        /* the statement `enlist` has made this an application's branch */
    uint64_t serial;
    uint64_t since_ms; /* prepared (or, if its prepare is late, due) at this time */
    mem_state_t state;
    int heuristic; /* XA_HEURCOM or XA_HEURRB */
    mem_write_t *writes;
    uint32_t n_writes;
    uint64_t session;  /* the session that has the branch; 0: none */
    bool only_reads;   /* the branch is reserved for a snapshot */
    bool has_snapshot; /* the snapshot is taken */
    mem_write_t *snapshot;
    uint32_t n_snapshot;
};

enum { XA_HEURRB = 6, XA_HEURCOM = 7 };

struct txc_rm {
    uint32_t magic;
    char *name;
    char *path; /* of the file behind the store; NULL: memory only */
    FILE *file;
    int lock_fd;
    bool opened;
    uint64_t id; /* drawn when the store is made */
    uint64_t last_serial, last_session;
    pthread_mutex_t mutex;
    pthread_cond_t changed; /* a lock was freed, a session ended, a call was cancelled */
    uint32_t waiters;
    hash_t rows, branches, markers;
    hash_t participants; /* mem_row_t */
    list_t cursors;
    mem_fault_t faults[MEM_POINTS];
    list_t connections;
    const txc_rm_conn_t *checker; /* the connection that holds the agent's lock */
    uint64_t lock;                /* the number of the agent's lock; 0: the lock is free */
};

struct txc_rm_conn {
    uint32_t magic;
    list_t node;
    txc_rm_t *rm;
    uint64_t session;
    mem_branch_t *branch; /* the open branch */
    txc_rm_account_t account;
    uint64_t lock;            /* the lock that `ping` has found, and that markers test */
    const mem_row_t *awaited; /* the row whose lock the session waits for, or NULL */
    uint64_t waits_since_ms;
    uint32_t lock_timeout_ms;
    bool alive, canceled;
};

uint64_t mem_now_ms (void);

mem_branch_t *mem_branch_new (txc_rm_t *rm, const txc_rm_xid_t *xid);
mem_branch_t *mem_branch_find (txc_rm_t *rm, const txc_rm_xid_t *xid);

/* Ends a branch: applies or drops the writes and the marker, and frees the locks. Sets *branch_p to NULL. */
void mem_branch_end (txc_rm_t *rm, mem_branch_t **branch_p, bool commit);
void mem_branch_write (mem_branch_t *branch, mem_row_t *row, const char *value);

/* Copies all committed values, which the branch reads from now on. */
void mem_branch_take_snapshot (txc_rm_t *rm, mem_branch_t *branch);

/* Returns the value in the branch's snapshot.  Without a snapshot, returns the branch's own write, or else
 * the committed value.  NULL: there is no such key. */
const char *mem_branch_read (const mem_branch_t *branch, const mem_row_t *row);

/* Returns the row of a key, and creates it if necessary. */
mem_row_t *mem_row (txc_rm_t *rm, const char *key);

/* Runs the late prepares that are due. */
void mem_store_settle (txc_rm_t *rm);

/* Ends a session.  Its open branch is rolled back, and a call that waits in it fails. */
void mem_session_end (txc_rm_conn_t *conn);

/* Ends the session with this number, also if its connection is lost and its prepare is late. */
void mem_session_kill (txc_rm_t *rm, uint64_t session);

/* Locks the store for a call on conn.  If the session is over, returns false and leaves the store unlocked.
 */
bool mem_enter (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* Unlocks the store, and returns status. */
txc_rm_status_t mem_leave (txc_rm_conn_t *conn, txc_rm_status_t status);

/* Releases the mutex and waits for a change, or until deadline_ms.  OK, ERROR (cancelled: 57014), LOST. */
txc_rm_status_t mem_wait (txc_rm_conn_t *conn, uint64_t deadline_ms, txc_rm_error_t *error);

/* Fills error and returns status. */
txc_rm_status_t mem_fail (txc_rm_error_t *error, txc_rm_status_t status, int code, const char *sqlstate,
                          const char *format, ...) __attribute__ ((format (printf, 5, 6)));

/* --- markers and sessions ---------------------------------------------------- */

extern const txc_rm_markers_t mem_markers;
extern const txc_rm_sessions_t mem_sessions;

mem_marker_t *mem_marker_find (const txc_rm_t *rm, const txc_rm_key_t *key);

/* Inserts or changes a marker, and returns it. MEM_MARK_NONE deletes the marker, and returns NULL. */
mem_marker_t *mem_marker_put (txc_rm_t *rm, const txc_rm_key_t *key, mem_mark_t state);

/* Returns the cursor for this key of a resource manager, and creates it if necessary. */
txc_rm_cursor_t *mem_cursor (txc_rm_t *rm, uint64_t key);

void mem_markers_free (txc_rm_t *rm);

/* These are read_participants and write_participants of mem_markers. */
txc_rm_status_t mem_participants_read (txc_rm_conn_t *conn, txc_rm_participant_fn *found, void *arg,
                                       txc_rm_error_t *error);
txc_rm_status_t mem_participants_write (txc_rm_conn_t *conn, uint32_t n, const txc_rm_change_t *changes,
                                        txc_rm_error_t *error);

/* Stores the pairs of words, and overwrites the text meanwhile.  The value "-" deletes a participant. */
void mem_participants_apply (txc_rm_t *rm, char *words);
void mem_participants_free (txc_rm_t *rm);

/* Describes a prepared branch. */
txc_rm_found_t mem_branch_found (const mem_branch_t *branch);

/* --- the file behind the store ------------------------------------------------ */

/* Locks the store's file against a second process, reads or creates it, and compacts it.  Does nothing for a
 * store without a file.  TXC_OK, or TXC_ELOCKED, TXC_EIO or TXC_ECORRUPT with error set. */
int mem_file_open (txc_rm_t *rm, txc_rm_error_t *error);
void mem_file_close (txc_rm_t *rm);

/* These functions append a change to the file, so that it survives the process, but not the machine.  They
 * return false if the file cannot be written.  The caller applies the change afterwards. */
bool mem_file_prepared (txc_rm_t *rm, const mem_branch_t *branch);
bool mem_file_committed_now (txc_rm_t *rm, const mem_branch_t *branch);
bool mem_file_ended (txc_rm_t *rm, uint64_t serial, bool commit);
bool mem_file_marker (txc_rm_t *rm, const mem_marker_t *marker);
bool mem_file_participants (txc_rm_t *rm, const char *words);
bool mem_file_swept (txc_rm_t *rm, uint64_t key, const txc_rm_cursor_t *cursor, size_t n,
                     const mem_marker_t *changes);

/* --- statements ------------------------------------------------------------- */

txc_rm_status_t mem_statement_run (txc_rm_conn_t *conn, const txc_rm_statement_t *statement,
                                   const txc_rm_sink_t *sink, txc_rm_error_t *error);

#endif
