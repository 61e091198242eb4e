/* SPDX-License-Identifier: Apache-2.0 */
/*
 * protocol.h - the differences between the commit protocols.
 *
 * A protocol says how the decision follows from the votes.  Collecting the votes (handlers/votes.c) and
 * carrying the decision out (phase2.c) are the same for all.
 */
#ifndef CORE_COORDINATOR_PROTOCOLS_PROTOCOL_H
#define CORE_COORDINATOR_PROTOCOLS_PROTOCOL_H

#include "core/coordinator/leadership.h"
#include "core/coordinator/tables/transaction.h"

typedef struct protocol {
    bool participants_decide; /* the agents can decide without the coordinator, and report later */
    bool votes_travel;        /* a vote can come with the reply to the last statement */
    bool may_be_unknown;      /* if an agent stays away, the application is told "unknown" after some time */
    bool takes_last; /* one resource manager that cannot prepare can take part, as the last resource */
    /* Whether prepare requests can be sent.  NULL: always. */
    bool (*is_ready) (const leadership_t *self, const gtx_t *gtx);
    /* Adds the fields that this protocol needs to a message for a branch.  NULL: it needs none. */
    void (*fill) (leadership_t *self, gtx_t *gtx, msg_t *message);
    /* All branches have voted yes or read-only. */
    void (*agreed) (leadership_t *self, gtx_t *gtx);
    /* A branch has answered a final no. */
    void (*refused) (leadership_t *self, gtx_t *gtx);
    /* A vote is missing, and the deadline has passed. */
    void (*give_up) (leadership_t *self, gtx_t *gtx);

    /* Only a protocol with participants_decide has the following functions. */

    /* Returns the message that the branch with this index needs between the votes and the decision, or
     * MSG_NONE. */
    msg_type_t (*message_for) (const gtx_t *gtx, uint32_t index);
    /* The transaction's timer is due between the votes and the decision. */
    void (*timer) (leadership_t *self, gtx_t *gtx);
    /* True if this leader may abort a transaction that is preparing without asking its participants. */
    bool (*may_abort_alone) (const leadership_t *self, const gtx_t *gtx);
    /* Asks the participants for the decision.  This can free gtx. */
    void (*terminate) (leadership_t *self, gtx_t *gtx);
    /* True if a participant's report can still give the log the outcome. */
    bool (*may_learn) (const leadership_t *self, const gtrid_t *gtrid);
} protocol_t;

/* Returns the protocol of a gtrid's mode. */
static inline const protocol_t *protocol_of (const leadership_t *self, const gtrid_t *gtrid)
{
    return gtrid->mode == MODE_3PC ? self->three_phase : self->two_phase;
}

#endif
