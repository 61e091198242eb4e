/*
 * agent.h - an agent: the branches of its resource managers.
 *
 * The participants' side of all commit protocols as a deterministic state machine.
 * Statements, votes and phase 2 become work items for worker threads; what
 * must outlive a crash becomes journal entries.
 *
 * Life: new -> replay* (journal) -> step (START) -> step*.  One thread at a time.
 */
#ifndef CORE_AGENT_AGENT_H
#define CORE_AGENT_AGENT_H

#include "core/common/journal.h"
#include "core/common/update.h"

typedef struct agent agent_t;

typedef struct agent_rm {
    char name[RM_NAME_MAX + 1];
    bool journal_committing; /* the RM cannot prove a commit by itself (MariaDB): journal before phase 2 */
    bool detaches;      /* a prepared branch belongs to no connection (PostgreSQL): it is unpinned at once */
    bool forgets;       /* the RM keeps heuristic ends, and lists them, until it is told to forget */
    bool last_resource; /* it cannot prepare: its commit, with a marker, is its vote */
    bool service;       /* its branches are calls: try, confirm, cancel */
    bool tells_waits;   /* it can tell which branches wait for locks of which others */
    uint32_t waits_ms;  /* ... but nothing new for so long after it was asked */
    uint32_t max_branches; /* [100] */
} agent_rm_t;

typedef struct agent_config {
    char name[AGENT_NAME_MAX + 1];
    char endpoint[ENDPOINT_MAX + 1]; /* where clients reach it */
    uint64_t incarnation;            /* random, not 0, new at every start */
    uint64_t seed;
    uint32_t n_coordinators; /* replicas of the coordinator; 0: the shell knows one */
    char coordinators[REPLICAS_MAX][ENDPOINT_MAX + 1];
    const journal_codec_t *codec;
    uint32_t n_rms;
    agent_rm_t rms[RMS_MAX];
    /* 0: the default, in brackets */
    uint32_t hello_ms;   /* heartbeat to the leader [1,000] */
    uint32_t inquiry_ms; /* an in-doubt branch asks after this [2,000], doubling up to 30,000 */
    uint32_t scan_ms;    /* recovery scan of each RM [10,000] */
    uint32_t retry_ms;   /* first repetition of work that the RM refused for now [50], doubling up to 2,000 */
    uint32_t timeout_ms; /* of a branch that does not say [60,000] */
    uint32_t owner_ms;   /* how long the owner of an enlisted branch may take to answer [3,000] */
    uint32_t
        terminate_ms; /* 3pc: without a word of a leader for so long a member ends it with others [5,000] */
    uint32_t max_queued; /* statements waiting at one branch [64] */
    uint32_t max_ended;  /* finished branches remembered [100,000] */
} agent_config_t;

typedef enum agent_event_type {
    AGENT_START,      /* the journal was replayed */
    AGENT_MESSAGE,    /* message */
    AGENT_WORK_DONE,  /* done */
    AGENT_JOURNALED,  /* forced entries up to slot are durable */
    AGENT_TICK,       /* the time of agent_next_ms has come */
    AGENT_OPERATOR,   /* gtrid rm token vote (YES: commit, NO: roll back): a heuristic */
    AGENT_LOOK,       /* looks through every resource manager now */
    AGENT_REPAIRED,   /* rm: an operator has entered again what it had lost */
    AGENT_ACCEPT_LOG, /* the operator accepts the coordinator's log as it is: releases the latch */
    AGENT_DRAIN       /* refuse new branches */
} agent_event_type_t;

typedef struct agent_event {
    uint8_t type;
    uint8_t vote;
    uint64_t now_ms;
    const msg_t *message;
    const char *from;  /* MESSAGE: the coordinator's endpoint through which it came; NULL: not known */
    work_done_t *done; /* core takes done->body */
    uint64_t slot;
    gtrid_t gtrid;
    uint64_t token;
    char rm[RM_NAME_MAX + 1];
} agent_event_t;

agent_t *agent_new (const agent_config_t *config);
void agent_destroy (agent_t **self_p);

/* One entry of the journal, in order.  TXC_ECORRUPT if it cannot be read. */
int agent_replay (agent_t *self, const void *bytes, size_t size);

/* One step.  TXC_OK, or an error for a message that was dropped (the shell counts it). */
int agent_step (agent_t *self, const agent_event_t *event, update_t *update);

/* Where messages with ROUTE_LEADER go; NULL: to the only one.  ROUTE_ALL: to all that _nth gives,
 * until NULL. Valid until the next step. */
const char *agent_leader (const agent_t *self);
const char *agent_coordinator_nth (const agent_t *self, uint32_t i);

/* The endpoint behind ROUTE_PEER (i), that of another agent; NULL: this is no such route.  Likewise.  (i
 * from 0 up, until NULL: all that are called at present.) */
const char *agent_peer (const agent_t *self, uint64_t route);

uint64_t agent_next_ms (const agent_t *self);

/* Writes the journal's live entries into update->entries, so that the shell can cut what lies before them. */
void agent_checkpoint (agent_t *self, update_t *update);

/* agent_status_t.told_by_peers. */
uint64_t agent_told_by_peers (const agent_t *self);

/* Commits that the RM's data lacks since another copy took its place. */
typedef struct lost {
    gtrid_t gtrid;
    uint64_t token, stamp; /* stamp: when it was committed, hybrid */
    uint64_t copy;         /* of the data, which lacks it */
    uint8_t rm;
    bool unsure; /* it may have it */
} lost_t;

typedef struct lost_count {
    uint32_t lost, unsure; /* of this RM, also those that are not named */
    uint32_t latest;       /* of them, when its copy changed last */
    uint32_t compared;     /* commits that were compared then */
    bool untold;           /* it changed, and nobody could tell what it lacks */
    bool repeated;         /* the last comparison was not the first one of this copy */
} lost_count_t;

/* Those of all RMs, the oldest change first, at most 10,000; valid until the next step. */
const lost_t *agent_lost (const agent_t *self, uint32_t rm, uint32_t *n, lost_count_t *count);

/* Calls visit for each open branch of this RM that is enlisted or prepared, with the evidence that names its
 * session, until visit returns false. */
typedef bool (agent_elsewhere_fn) (void *arg, uint64_t branch, const char *evidence);
void agent_each_elsewhere (const agent_t *self, uint8_t rm, agent_elsewhere_fn *visit, void *arg);

/* Whose branch this is (work_t.branch).  False: it is gone. */
bool agent_branch_gtrid (const agent_t *self, uint64_t number, gtrid_t *gtrid);

/* For operators and tests. */
typedef struct branch_view {
    gtrid_t gtrid;
    uint64_t number; /* work_t.branch */
    uint64_t token, age_ms;
    uint64_t waits_ms;    /* for how long it has been in this state */
    const char *rm;       /* valid until the next step */
    const char *state;    /* static */
    const char *waits;    /* static */
    const char *label;    /* what the application calls the transaction, or ""; valid until the next step */
    const char *evidence; /* of an enlisted one; "": none; valid until the next step */
    const char *obstacle; /* why its end has failed until now, or ""; valid until the next step */
    uint32_t statements;
    uint8_t vote;
    bool quarantined, owner;
} branch_view_t;
/* What the application calls this transaction, if it has a branch here, or "".  Valid until the next step. */
const char *agent_label (const agent_t *self, const gtrid_t *gtrid);
void agent_each (const agent_t *self, bool (*visit) (void *arg, const branch_view_t *view), void *arg);

typedef struct agent_status {
    uint64_t cluster, incarnation;
    epoch_t epoch;
    uint64_t seen_slot; /* how far it has seen the coordinator's log go, under that epoch */
    bool registered, latched, draining;
    uint32_t active, prepared, ended, quarantined;
    uint64_t commits, rollbacks, inquiries, heuristics, dropped;
    uint64_t terminations;  /* how often it stood as the terminator of a three-phase commit, or asked a
                               participant of a two-phase commit */
    uint64_t told_by_peers; /* branches in doubt of two-phase commits that another participant ended */
} agent_status_t;
void agent_status (const agent_t *self, agent_status_t *status);
bool agent_is_latched (const agent_t *self); /* it refuses its leader's log until an operator acts */
/* For how long no leader has answered, not even with a refusal. */
uint64_t agent_silent_ms (const agent_t *self);
bool agent_rm_is_up (const agent_t *self, uint32_t rm);
/* How long ago, in ms, the last look at its data began that has told all: what is prepared, and what it
 * lacks. UINT64_MAX: none has. */
uint64_t agent_rm_looked (const agent_t *self, uint32_t rm);

#endif
