/* SPDX-License-Identifier: Apache-2.0 */
/*
 * update.h - what the caller of a state machine must do after a step.
 *
 * The caller carries out an update in this order:
 *   - It gives the entries that are not `forced` to the log.
 *   - It gives the `forced` entries to the log.  Their completion comes back as
 *     an event.
 *   - It starts the work items, and sends the messages.
 *
 * Whatever depends on a durable entry is not in the same update.  It follows in
 * the step that gets the completion.
 *
 * An update owns its arrays and everything that its messages point to
 * (branches, entries, errors, blobs).  All of it is valid until update_clear.
 */
#ifndef CORE_PROTOCOL_UPDATE_H
#define CORE_PROTOCOL_UPDATE_H

#include "core/protocol/message.h"
#include "core/protocol/record.h"
#include "core/protocol/work.h"

/* The kinds of entries in a replica's log.  Together they contain the state of its acceptor. */
typedef enum entry_form {
    ENTRY_ACCEPTED = 1, /* slot, epoch: the ballot, bytes: the value that was accepted here */
    ENTRY_PROMISED,     /* epoch: lower ballots are no longer accepted here */
    ENTRY_LEARNED,      /* slot, bytes: a value that was chosen elsewhere */
    /* slot: everything that was accepted or learned up to here is chosen.  This is a hint, which is forced
     * only after a change of the members. */
    ENTRY_CHOSEN,
    /* bytes: the replica and disk of this log, and the first members.  This is the first entry of a log.  A
     * later one gives the disk up, and has its new number. */
    ENTRY_DISK,
    ENTRY_FORMS /* A new form must skip the number 6, which logs of version 0.3 contain. */
} entry_form_t;

const char *entry_form_name (entry_form_t form);

/* An entry of a replica's log. */
typedef struct entry {
    uint64_t number; /* counts the entries since the start, from 1; the completion names it */
    uint64_t slot;
    epoch_t epoch;
    uint8_t form; /* entry_form_t */
    bool forced;  /* must be durable soon; otherwise it is written with the next forced entry, or later */
    uint8_t kind; /* rec_type_t, for logs and crash points */
    uint32_t size;
    uint8_t *bytes; /* owned by the update */
} entry_t;

/* A finished operation of the application (only in the library). */
typedef struct completion {
    uint64_t operation; /* the caller's own number */
    int code;
    errinfo_t error;
    uint64_t number; /* the numeric result, such as a version or a handle (see op_t) */
    blob_t *body;    /* one reference, which the caller must release; or NULL */
} completion_t;

/* Reports why a message was refused, for traces.  code: txc_code_t, or TXC_OK if there is none. */
typedef void (update_refused_fn) (void *arg, const msg_t *message, int code, const char *why);

typedef struct update {
    update_refused_fn *refused; /* set by the caller; NULL: no trace */
    void *refused_arg;
    entry_t *entries;
    msg_t *messages;
    work_t *work;
    completion_t *completions;
    uint32_t n_entries, n_messages, n_work, n_completions;
    uint32_t max_entries, max_messages, max_work, max_completions;
    bool keeps_arrays; /* set by update_reserve: even a large array stays for the next step */
    uint64_t clock;    /* hybrid timestamp (protocol/hlc.h) of the messages that are added */
    /* The replica should take a checkpoint (replica_checkpoint) as soon as the log is ready for one. */
    bool checkpoint;
    void *arena; /* memory to which messages point */
} update_t;

void update_init (update_t *self);

/* Gives a new update room for so many messages and completions, and for their lists.  A step that stays
 * within this room needs no memory.  False: there is no memory; update_fini must still follow. */
bool update_reserve (update_t *self, uint32_t count);

/* Empties the update for the next step, but keeps its arrays if they are small. */
void update_clear (update_t *self);
void update_fini (update_t *self);

/* Adds a message of this type.  All other fields are 0.  Valid until the next message is added. */
msg_t *update_message (update_t *self, msg_type_t type, uint64_t route);

/* Does the same with a deep copy of a received message. */
msg_t *update_pass_on (update_t *self, const msg_t *received, uint64_t route);
work_t *update_work (update_t *self, work_op_t op);
completion_t *update_complete (update_t *self, uint64_t operation, int code);
/* Adds an entry with a copy of the bytes.  Valid until the next entry is added. */
entry_t *update_entry (update_t *self, uint64_t number, bool forced, uint8_t kind, const void *bytes,
                       size_t size);

/* Reports to the trace that a message was refused.  Returns code. */
int update_refuse (const update_t *self, const msg_t *message, int code, const char *why);

/* Returns zeroed memory, which is valid until update_clear. */
void *update_alloc (update_t *self, size_t size);

#endif
