/* SPDX-License-Identifier: Apache-2.0 */
/*
 * context.h - what the machines of an agent have in common.
 *
 * No machine calls another one.  They communicate in two ways:
 *
 *   - Facts are fields of the context.  Each fact is written by one machine,
 *     and read by any.
 *   - Notes are results for another machine.  They wait in a queue until the
 *     machine has returned, and agent.c then passes them on, in the same step.
 *
 * The context also builds the messages and work items that several machines
 * send.
 */
#ifndef CORE_AGENT_CONTEXT_H
#define CORE_AGENT_CONTEXT_H

#include "base/buffer.h"
#include "base/list.h"
#include "core/agent/admission.h"
#include "core/agent/settings.h"
#include "core/agent/view.h"
#include "core/protocol/update.h"

enum {
    INQUIRY_MAX_MS = 5000,  /* the longest pause between two queries about a branch in doubt */
    OPEN_INQUIRY_MS = 10000 /* the pause between two queries about a branch that has not voted */
};

/* The text that operators see for a branch after DATABASE_SLOW_MS. */
#define DATABASE_IS_SLOW "the database has not answered yet: it may wait for a lock, or for a standby"

/* A leader knows every commit that can run in a database only as long as these three values stay the same.  A
 * branch that was prepared before one of them changed may commit without this leader's knowledge. */
typedef struct basis {
    epoch_t epoch;
    uint64_t era; /* the leader begins a new one when it loses track of a commit */
    uint64_t lock;
} basis_t;

static inline bool basis_equal (const basis_t *a, const basis_t *b)
{
    return epoch_compare (a->epoch, b->epoch) == 0 && a->era == b->era && a->lock == b->lock;
}

/* Why a database wants to attach. */
typedef enum attach_reason {
    ATTACH_NONE,   /* it is attached */
    ATTACH_TRY,    /* the lock may be free */
    ATTACH_RETRY,  /* the server has not answered, or was full */
    ATTACH_POLL,   /* another agent has the lock */
    ATTACH_VACANCY /* the leader has said that no agent has the lock */
} attach_reason_t;

typedef struct attach_plan {
    uint8_t reason;    /* attach_reason_t */
    uint64_t since_ms; /* of this reason */
    uint64_t due_ms;
    bool is_running;
    uint64_t vacant_until_ms; /* until then, the leader's notice counts that no agent has the lock */
} attach_plan_t;

/* Whether a failover can lose a write that the database has confirmed. */
typedef enum standby_mode {
    STANDBYS_SYNCHRONOUS, /* it cannot; or there is no standby, or the operator has accepted that loss */
    STANDBYS_RECOVERING,  /* it can, but the standbys were synchronous a moment ago */
    STANDBYS_ASYNCHRONOUS
} standby_mode_t;

/* The facts about one resource manager. */
typedef struct rm_facts {
    /* Written by database.c: */
    bool attached;        /* the agent holds its lock there, and has searched for prepared branches */
    bool scanning;        /* a running scan may still list branches that end meanwhile */
    uint8_t rm_state;     /* rm_state_t */
    bool is_refused;      /* the last answer of a leader has said that the name stands for another database */
    uint64_t database;    /* the identity that the last scan has read; see rm_entry_t */
    bool needs_prepare;   /* see txc_rm_identity_t */
    bool commits_alone;   /* see txc_rm_identity_t */
    bool logs_prepares;   /* see txc_rm_identity_t */
    uint64_t lock;        /* the lock that the agent has taken last; 0: none yet */
    uint64_t swept_slot;  /* the slot of the cursor, for INQUIRY; 0: the cursor proves nothing */
    errinfo_t last_error; /* why the database is not served or not swept; code TXC_OK: no error */
    uint64_t era;         /* the highest one that the present leader has named */
    basis_t listed;       /* of the scan that has listed the leftovers (database.h) */
    gtrid_t leftover;     /* of a leftover that the last scan has still found; none: all have ended */
    char refusal[TEXT_MAX + 1]; /* see scan_t */

    /* Written by verification.c: */
    errinfo_t objection; /* why no branch may begin in this copy; TXC_ECONFIG: it is held */

    /* Written by replication.c: */
    uint8_t standby_mode; /* standby_mode_t */
    bool awaits_replicas; /* see work_t */

    /* Written by servers.c: */
    attach_plan_t attach;

    /* Written by three_phase/: */
    bool has_rows; /* the agent has read the participants' rows under its present lock, and acts for them */
    /* Written by open/: */
    queue_totals_t queue;
} rm_facts_t;

/* stop.h explains these states. */
typedef enum stop_state {
    STOP_SERVING,
    STOP_DRAINING,
    STOP_CLOSING,
    STOP_LEAVING,
    STOP_STOPPED
} stop_state_t;

typedef enum note_kind {
    NOTE_REQUEST,  /* handle `request` now, which had to wait */
    NOTE_OUTCOME,  /* the participants have decided: if the branch is open or in doubt, carry out `request` */
    NOTE_REFUSAL,  /* the branch will never vote: if it is open, carry out `request` */
    NOTE_VOTE,     /* answer the PREPARE in `request` */
    NOTE_HANDOVER, /* an open branch may be prepared now */
    NOTE_RETURN,   /* a branch that was prepared on a reserved connection has ended */
    NOTE_INQUIRY   /* send the INQUIRY in `request` */
} note_kind_t;

/* The vote that a branch casts in answer to PREPARE. */
typedef struct branch_vote {
    uint8_t vote; /* vote_t */
    bool marked;
    bool has_committed;   /* see VoteCast in txcoord.proto */
    bool is_absent;       /* the same */
    uint64_t lock;        /* the agent's lock under which the database has answered */
    uint64_t deadline_ms; /* when the transaction times out; 0: this incarnation is not running the branch */
    errinfo_t error;      /* the reason for a no */
} branch_vote_t;

/* A branch that moves from open/ to resolve.c. */
typedef struct handover {
    uint64_t number;  /* work_t.branch */
    uint64_t sender;  /* the client that owns the branch (msg_t.sender) */
    uint64_t lock;    /* under which the branch was prepared; 0: the answer of the database was lost */
    permit_t *permit; /* belongs to the receiver */
    bool pinned;      /* the branch still has its connection */
    epoch_t epoch;    /* under which the branch began */
    uint64_t began_ms, deadline_ms;
    char label[LABEL_MAX + 1];
} handover_t;

/* How a branch has ended, as far as its reserved connection is concerned. */
typedef enum turn_end : uint8_t {
    TURN_COMMITTED,
    TURN_ROLLED_BACK,
    TURN_UNDONE, /* rolled back after its prepare */
    TURN_LOST    /* the connection is lost, or the branch's end is not known */
} turn_end_t;

typedef struct returned {
    permit_t *permit; /* belongs to the receiver */
    turn_end_t end;
} returned_t;

typedef struct note {
    list_t link;
    uint8_t kind; /* note_kind_t */
    branch_id_t id;
    msg_t *request; /* owned by the note; NULL for a handover or a return */
    union {
        branch_vote_t cast;
        handover_t handover;
        returned_t returned;
    };
} note_t;

typedef struct context {
    agent_config_t config;
    update_t *update; /* of the current step */
    uint64_t now_ms, started_ms;

    /* Facts written by registration.c: */
    uint64_t cluster;     /* 0: no leader has answered yet */
    epoch_t epoch;        /* of the leader that the agent obeys */
    bool registered;      /* this leader has welcomed the agent */
    uint64_t welcomed_ms; /* when a leader has last welcomed the agent */

    /* Facts written by stop.c: */
    stop_state_t stop_state;
    uint64_t paused_ms; /* since when new transactions get no permits; NEVER_MS: they do */

    rm_facts_t rms[RMS_MAX];
    /* A branch takes its permit along from open/ to resolve.c.  Databases with one budget have the same
     * object. */
    admission_t *admission[RMS_MAX];

    /* Any machine advances these: */
    uint64_t random;
    uint64_t numbers; /* of branches (work_t.branch) */
    uint64_t commits, rollbacks, inquiries, heuristics, dropped, denied, terminations;
    list_t notes;
} context_t;

/* True if the leader has chosen this agent for the resource manager, whose database does not reject the
 * log. */
bool context_serves (const context_t *self, uint8_t rm);

/* Returns the permit that was granted first, or NULL.  The branches of a database that the agent does not
 * serve cannot end, so they do not count. */
const permit_t *context_oldest_permit (const context_t *self);

/* Returns the present basis of the resource manager. */
basis_t context_basis (const context_t *self, uint8_t rm);

/* Finds the resource manager with this name.  False: the agent has none. */
bool context_find_rm (const context_t *self, const char *name, uint8_t *rm);

/* Returns a random number that is not 0. */
uint64_t context_draw (context_t *self);

/* Returns when to repeat something that has been tried since since_ms.  The pause is as long as the time so
 * far, so it doubles, between least_ms and most_ms. */
uint64_t context_again_ms (const context_t *self, uint64_t since_ms, uint64_t least_ms, uint64_t most_ms);

/* Counts a message that is not obeyed, and reports the reason to the trace. */
void context_drop (context_t *self, const msg_t *message, const char *why);

/* Adds a message about a branch, in the agent's epoch.  It is valid until the next message is added. */
msg_t *context_message (context_t *self, msg_type_t type, uint64_t route, const branch_id_t *id);

/* Returns a copy of the error that a message can point to.  NULL if error is NULL or has no code. */
const errinfo_t *context_error (context_t *self, const errinfo_t *error);

/* Adds a work item for a branch, or for its whole resource manager if number is 0. */
work_t *context_work (context_t *self, work_op_t op, const branch_id_t *id, uint64_t number);

/* Returns the id for work that concerns a whole resource manager. */
branch_id_t context_rm_id (const context_t *self, uint8_t rm);

/* Tells an application how its branch has ended. */
msg_t *context_tell_client (context_t *self, uint64_t route, const branch_id_t *id, int code,
                            const errinfo_t *error);

/* Tells an application that a branch is committed, with the times of the order that came at ordered_ms. */
msg_t *context_tell_committed (context_t *self, uint64_t route, const branch_id_t *id,
                               const msg_phase2_t *order, uint64_t ordered_ms);

/* Acknowledges a decision to the leader. */
msg_t *context_acknowledge (context_t *self, const branch_id_t *id, bool commit, uint64_t lock);

/* Queues a note.  It gets a copy of the request, which may be NULL. */
note_t *context_note (context_t *self, note_kind_t kind, const branch_id_t *id, const msg_t *request);

/* Queues a NOTE_VOTE with the current lock.  error may be NULL. */
branch_vote_t *context_vote (context_t *self, const branch_id_t *id, const msg_t *prepare, vote_t vote,
                             const errinfo_t *error);

/* Queues a NOTE_INQUIRY, and returns its message for the caller to fill in. */
msg_t *context_inquire (context_t *self, const branch_id_t *id);

/* Adds the transaction's session to an array of uint64_t, unless the transaction is of another cluster. */
void context_name_session (const context_t *self, buffer_t *sessions, const gtrid_t *gtrid);

/* The sessions that the leader has called closed or abandoned, in ascending order. */
typedef struct closed_sessions {
    uint64_t cluster;
    size_t count;
    const uint64_t *numbers;
} closed_sessions_t;

bool closed_sessions_have (const closed_sessions_t *self, const gtrid_t *gtrid);

/* Sorts the numbers of sessions, and removes duplicates.  Returns how many remain. */
size_t session_numbers_sort (uint64_t *numbers, size_t count);

#endif
