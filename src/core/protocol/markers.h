/* SPDX-License-Identifier: Apache-2.0 */
/*
 * markers.h - commit markers, as agents and the leader exchange them.
 *
 * A branch that writes also inserts a row into its database: its marker.  So a
 * copy of the database has the marker exactly if it has the branch's work.  The
 * sweep deletes the markers of commits that have ended (doc/internals/recovery.md).
 *
 * A list of markers is a blob with 26 bytes for each: session, n and token,
 * little-endian, then the gtrid's letter and the kind.
 */
#ifndef CORE_PROTOCOL_MARKERS_H
#define CORE_PROTOCOL_MARKERS_H

#include "base/blob.h"
#include "base/id.h"

/* clang-format off */
typedef enum marker_kind {
    /*                   Read from a database:                In a sweep: */
    MARKER_COMMITTED = 1, /* the branch has committed         delete the marker; if missing, write LOST */
    MARKER_ONE_PHASE,     /* the session has such markers     delete those of the session below n */
    MARKER_LOST,          /* the database lacks this commit   - */
    MARKER_UNSURE,        /* the commit may be missing        delete the marker; if missing, write UNSURE */
    MARKER_HEURISTIC,     /* -                                delete the marker, if there is one */
    MARKER_UNLOGGED,      /* -                                keep the marker: the log has no outcome */
    MARKER_REPAIRED,      /* -                                delete it in any state: an operator said so */
    MARKER_OPEN,          /* an enlisted branch is open       - */
    MARKER_PARTICIPANT,   /* like COMMITTED, reported by a    -
                             three-phase participant */
    MARKER_EXPECTED,      /* -                                keep the marker: the commit has not ended */
    MARKER_VOTED,         /* -                                keep the marker: the branch may yet commit */
    MARKER_KINDS
} marker_kind_t;
/* clang-format on */

enum { MARKER_SIZE = 26 }; /* bytes of a marker in a list */

typedef struct marker {
    uint64_t session, n, token;
    char letter;  /* gtrid_letter; 'p' for ONE_PHASE, which stands for several markers */
    uint8_t kind; /* marker_kind_t */
} marker_t;

/* `txagent --restored-to` leaves a note in the database.  The note is a LOST marker of this session, which no
 * transaction has.  Its n is the time to which the database was restored, and its token the time of the
 * restore, both in seconds since 1970. */
enum { RESTORE_NOTE_SESSION = 0 };

/* How a copy of a database compares with a list of markers.  A later value outweighs an earlier one. */
typedef enum copy_state : uint8_t {
    COPY_COMPLETE,
    COPY_PREPARED_AGAIN, /* it has only the prepared branch of a commit that has ended */
    COPY_LACKS_VOTE,     /* it lacks a branch that has voted yes, and whose transaction is undecided */
    COPY_LACKS_COMMIT
} copy_state_t;

/* Judges a copy that has not committed the branch of a listed marker.  It has the branch prepared, or lacks
 * it. */
copy_state_t marker_shows (marker_kind_t kind, bool is_prepared);

marker_t marker_of (const gtrid_t *gtrid, uint64_t token, marker_kind_t kind);

/* Returns the marker's transaction in this cluster. */
gtrid_t marker_gtrid (const marker_t *self, uint64_t cluster);

/* Returns a new blob with these markers, or NULL if count is 0. */
blob_t *markers_pack (const marker_t *markers, size_t count);

/* True if the blob is a list of valid markers.  NULL is the empty list.  Check this for a blob from a
 * peer. */
bool markers_are_valid (const blob_t *self);

size_t markers_count (const blob_t *self);

/* Returns the marker at this index, which must exist. */
marker_t markers_at (const blob_t *self, size_t index);

#endif
