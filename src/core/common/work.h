/*
 * work.h - the operations that an agent's core requests from a resource
 * manager.
 *
 * The caller runs each work item in a worker thread, through the plugin, and
 * returns the result as AGENT_WORK_DONE.  The items of one branch are requested
 * one after the other, except CANCEL.
 *
 * A branch stays on the connection of its first item until UNPIN, or until this
 * connection is lost.  The items of a branch without a connection (prepared,
 * recovered, or lost) run on any connection of the resource manager.
 */
#ifndef CORE_COMMON_WORK_H
#define CORE_COMMON_WORK_H

#include <stdbool.h>
#include <stdint.h>

#include "base/blob.h"
#include "core/common/message.h"

/* clang-format off */
#define WORK_MAP(X)                                                                                          \
    /* branch body isolation flags:                                                                          \
     * run a statement.  The first one begins the branch.  With FLAG_LAST also prepare it.  Result:          \
     * status, reply, evidence, with FLAG_LAST also prepare_status */                                        \
    X (EXEC, 1)                                                                                              \
    /* branch: end and prepare.  Result: OK, READ_ONLY, ROLLED_BACK, LOST */                                 \
    X (PREPARE, 2)                                                                                           \
    /* branch: commit a prepared branch, or end a read-only one */                                           \
    X (COMMIT, 3)                                                                                            \
    /* branch: commit an active branch in one phase */                                                       \
    X (COMMIT_ONE_PHASE, 4)                                                                                  \
    /* branch: roll back, prepared or not */                                                                 \
    X (ROLLBACK, 5)                                                                                          \
    /* branch: release its connection; no result */                                                          \
    X (UNPIN, 6)                                                                                             \
    /* branch: cancel the running operation of its connection; runs at once; no result */                    \
    X (CANCEL, 7)                                                                                            \
    /* branch refuse:                                                                                        \
     * end the lost session of the branch, wait until it is gone, then look for the branch.  OK: it is       \
     * prepared; ABSENT: it is not; LOST, RETRY: unknown.  With refuse, at a last resource, ABSENT also      \
     * means that it can never commit */                                                                     \
    X (FENCE_AND_LOOK, 8)                                                                                    \
    /* branch evidence: has it committed?  OK: yes; ROLLED_BACK: no; UNKNOWN: there is no proof; LOST */     \
    X (EVIDENCE, 9)                                                                                          \
    /* rm: end all sessions of earlier incarnations, then scan.  Result: found[] */                          \
    X (RECOVER, 10)                                                                                          \
    /* rm: list the prepared branches.  Result: found[] */                                                   \
    X (SCAN, 11)                                                                                             \
    /* rm gtrid token:                                                                                       \
     * the heuristic end of the branch is recorded, so the resource manager can forget it.  The result       \
     * is ignored: the next scan lists the branch again if necessary */                                      \
    X (FORGET, 12)                                                                                           \
    /* rm evidence body:                                                                                     \
     * the copy of the data that evidence identifies was replaced by another one.  Does the new copy         \
     * have the commits in body (part_t)?  Result: body, with the answers; OK, UNKNOWN, LOST, RETRY */       \
    X (COMPARE, 13)                                                                                          \
    /* rm evidence body:                                                                                     \
     * the same question on a new connection to the same copy: was an earlier state of it restored? */       \
    X (VERIFY, 14)                                                                                           \
    /* rm gtrid token evidence:                                                                              \
     * an application began the branch on its own connection.  If the branch is still open there, end this   \
     * session; never disturb one that has another branch by now.  OK: the branch is not open any more */    \
    X (END_OWNER, 15)                                                                                        \
    /* rm: which branches wait for locks of which others?  Result: body (wait_pair_t); OK, UNKNOWN, LOST */  \
    X (LOCK_WAITS, 16)                                                                                       \
    /* rm evidence age_ms:                                                                                   \
     * end this session of an application if it has been in one transaction for so long.  OK: it is not in   \
     * such a transaction any more */                                                                        \
    X (END_STALLED, 17)
/* clang-format on */

#define WORK_ENUM(name, value) WORK_##name = (value),
typedef enum work_op { WORK_NONE, WORK_MAP (WORK_ENUM) WORK_OPS } work_op_t;
#undef WORK_ENUM

const char *work_name (work_op_t op);

typedef enum work_status {
    WORK_OK,
    WORK_READ_ONLY, /* PREPARE: the branch wrote nothing, and is still open */
    /* EXEC: the statement failed, and the branch can still be rolled back; COMMIT and ROLLBACK of an owner:
     * refused, and not tried again; COMMIT_ONE_PHASE of an owner: not done, and its session may still have
     * the branch */
    WORK_ERROR,
    WORK_ROLLED_BACK, /* the resource manager has certainly rolled the branch back */
    WORK_LOST,        /* the connection was lost, or there is none: the result is unknown */
    WORK_ABSENT,      /* the resource manager does not list the branch */
    /* the branch is listed, but cannot be ended now (held, busy, read-only server): try again */
    WORK_RETRY,
    WORK_UNKNOWN,  /* EVIDENCE: unknown */
    WORK_HEURISTIC /* the resource manager reports a heuristic end, in heur */
} work_status_t;

/* A branch that the resource manager lists as prepared.  Only branches with txcoord's formatID and a valid
 * name are reported. */
typedef struct found {
    gtrid_t gtrid;
    uint64_t token;
    uint64_t age_ms; /* 0: not known */
    char evidence[EVIDENCE_MAX + 1];
} found_t;

/* COMPARE, VERIFY: a committed branch, and whether this copy of the data has it. */
typedef struct part {
    gtrid_t gtrid;
    uint64_t token, stamp; /* stamp: hybrid timestamp of the commit */
    uint64_t behind;       /* a position of the database's log after the commit; 0: unknown */
    bool elsewhere;        /* committed at a copy that had another identity */
    bool lacked;           /* a copy has lacked it since */
    bool retried;          /* not committed at the first attempt */
    enum { PART_HERE, PART_LOST, PART_UNSURE } here;
    char evidence[EVIDENCE_MAX + 1];
} part_t;

/* LOCK_WAITS: two branches, as work_t.branch numbers them. */
typedef struct wait_pair {
    uint64_t waiter, blocker;
} wait_pair_t;

typedef struct work {
    uint8_t op; /* work_op_t */
    uint8_t rm; /* index in the agent's configuration */
    uint8_t isolation;
    bool first;     /* EXEC: starts the branch */
    bool refuse;    /* FENCE_AND_LOOK: also make sure that the branch cannot commit later */
    bool read_only; /* COMMIT, ROLLBACK: the branch was not prepared */
    bool one_phase; /* EVIDENCE: the branch was to commit in one phase, so there is no other decision */
    uint32_t flags;
    uint32_t timeout_ms; /* EXEC, PREPARE: cancel it after this time; 0: never */
    uint32_t age_ms;     /* END_STALLED */
    /* the core's number for the branch, unique in this incarnation; 0: the item concerns the resource
     * manager */
    uint64_t branch;
    uint64_t scan;     /* RECOVER, SCAN, END_OWNER, END_STALLED: returned with the result */
    uint64_t position; /* RECOVER, SCAN, EVIDENCE: the last known position of this copy's log; 0: unknown */
    gtrid_t gtrid;
    uint64_t token;
    char evidence[EVIDENCE_MAX + 1];
    blob_t *body; /* EXEC: the encoded statement; one reference, which the caller must release */
} work_t;

typedef struct work_done {
    uint8_t op, rm;
    uint8_t status;         /* work_status_t */
    uint8_t prepare_status; /* EXEC with LAST: the result of the prepare */
    uint8_t heur;
    bool connection_lost; /* the branch no longer has a connection, whatever the status is */
    uint64_t branch, scan;
    char evidence[EVIDENCE_MAX + 1];
    errinfo_t error;
    blob_t *body;         /* EXEC: the encoded result; one reference, which the core must release */
    const found_t *found; /* RECOVER, SCAN: borrowed */
    uint32_t n_found;
    char identity[EVIDENCE_MAX + 1]; /* RECOVER, SCAN: identifies this copy of the data */
    uint64_t position;               /* RECOVER, SCAN: the present position of its log; 0: unknown */
    bool went_back; /* this position is lower than in the work item: an earlier state was restored */
    bool powerless; /* RECOVER, SCAN: the agent's account cannot end sessions of other accounts */
    /* RECOVER, SCAN: the first scan on this connection; the server may have been restarted */
    bool reconnected;
} work_done_t;

#endif
