/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/tables/reservations.h"

#include <stdlib.h>
#include <string.h>

enum { RENEWALS = 4 }; /* within the shortest idle limit; so the loss of one does no harm */

typedef struct reservation {
    list_t link;
    char rm[RM_NAME_MAX + 1];
    turn_t turn; /* the latest one */
    uint64_t route, incarnation;
} reservation_t;

struct reservations {
    client_context_t *context;
    const tx_table_t *table;
    list_t all;
    uint64_t pause_ms;   /* between two renewals */
    uint64_t renewed_ms; /* when the last one was sent */
    bool is_in_use;      /* a transaction has run since then */
};

reservations_t *reservations_new (client_context_t *context, const tx_table_t *table)
{
    reservations_t *self = malloc (sizeof *self);
    if (!self)
        return nullptr;

    *self = (reservations_t){.context = context, .table = table, .pause_ms = UINT32_MAX};
    list_init (&self->all);
    return self;
}

static void s_free (reservation_t *one)
{
    list_remove (&one->link);
    free (one);
}

void reservations_destroy (reservations_t **self_p)
{
    if (!*self_p)
        return;

    LIST_EACH (&(*self_p)->all, link)
        s_free (CONTAINER (link, reservation_t, link));
    free (*self_p);
    *self_p = nullptr;
}

static reservation_t *s_find (const reservations_t *self, const char *rm)
{
    LIST_EACH (&self->all, link) {
        if (strcmp (CONTAINER (link, reservation_t, link)->rm, rm) == 0)
            return CONTAINER (link, reservation_t, link);
    }
    return nullptr;
}

static reservation_t *s_of_branch (const reservations_t *self, const client_branch_t *branch)
{
    reservation_t *one = s_find (self, branch->ref.rm);
    return one && one->turn.reservation == branch->turn.reservation ? one : nullptr;
}

static void s_notify (const reservations_t *self, uint64_t route, const char *rm, uint64_t id, bool ends)
{
    msg_t *notice = update_message (self->context->update, MSG_RESERVATION_NOTICE, route);
    memcpy (notice->rm, rm, sizeof notice->rm);
    notice->reservation_notice = (msg_reservation_notice_t){.reservation = id, .ends = ends};
}

bool reservations_have (const reservations_t *self, const char *rm)
{
    return s_find (self, rm) != nullptr;
}

void reservations_begin_turn (reservations_t *self, const client_tx_t *tx, client_branch_t *branch)
{
    self->is_in_use = true;
    reservation_t *one =
        tx->reserving & (RESERVING_REUSES | RESERVING_ADDS) ? s_find (self, branch->ref.rm) : nullptr;
    if (one) {
        one->turn.number++;
        branch->turn = one->turn;
    } else if (tx->reserving & RESERVING_ADDS)
        branch->turn = (turn_t){.reservation = context_secret_number (self->context), .number = 1};
}

bool reservations_is_elsewhere (const reservations_t *self, const client_branch_t *branch,
                                uint64_t incarnation)
{
    if (branch->turn.number <= 1 || branch->ref.token)
        return false;
    const reservation_t *one = s_of_branch (self, branch);
    return !one || one->incarnation != incarnation;
}

void reservations_answered (reservations_t *self, const client_branch_t *branch, const msg_t *reply)
{
    if (branch->turn.number > 1 && reply->exec_reply.code == TXC_ELOST && s_of_branch (self, branch))
        s_free (s_of_branch (self, branch));
    if (branch->turn.number != 1 || reply->exec_reply.reserved_ms == 0)
        return;

    /* Of two transactions that have reserved a connection at the same time, the later one keeps it. */
    reservations_end (self, branch->ref.rm);
    reservation_t *one = malloc (sizeof *one);
    if (!one)
        return;

    *one = (reservation_t){
        .turn = branch->turn, .route = branch->route, .incarnation = reply->exec_reply.incarnation};
    memcpy (one->rm, branch->ref.rm, sizeof one->rm);
    if (list_is_empty (&self->all))
        self->renewed_ms = self->context->now_ms;
    list_append (&self->all, &one->link);
    self->pause_ms = earlier_ms (self->pause_ms, reply->exec_reply.reserved_ms / RENEWALS + 1);
}

/* An outcome that is not known counts as a rollback.  If the branch has committed, its agent sees the
 * difference, and ends the reservation. */
void reservations_end_turns (reservations_t *self, const client_tx_t *tx)
{
    for (uint32_t i = 0; tx->reserving && i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];
        reservation_t *one = s_of_branch (self, branch);
        if (one && (tx->code == TXC_OK || tx->keeps_settings))
            one->turn.commits++;

        bool may_be_unconfirmed = branch->turn.number == 1 && !branch->ref.token && branch->route;
        if (may_be_unconfirmed)
            s_notify (self, branch->route, branch->ref.rm, branch->turn.reservation, true);
    }
}

void reservations_end (reservations_t *self, const char *rm)
{
    LIST_EACH (&self->all, link) {
        reservation_t *one = CONTAINER (link, reservation_t, link);
        if (rm && strcmp (one->rm, rm) != 0)
            continue;
        s_notify (self, one->route, one->rm, one->turn.reservation, true);
        s_free (one);
    }
}

uint64_t reservations_next_ms (const reservations_t *self)
{
    return self->is_in_use && !list_is_empty (&self->all) ? self->renewed_ms + self->pause_ms : NEVER_MS;
}

void reservations_tick (reservations_t *self)
{
    if (reservations_next_ms (self) > self->context->now_ms)
        return;

    LIST_EACH (&self->all, link) {
        const reservation_t *one = CONTAINER (link, reservation_t, link);
        s_notify (self, one->route, one->rm, one->turn.reservation, false);
    }
    self->renewed_ms = self->context->now_ms;
    self->is_in_use = false;
    TX_TABLE_EACH (self->table, tx)
        if (tx->deadline_ms > self->context->now_ms && !client_tx_is_over (tx))
            self->is_in_use = true;
}
