/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reserved.c - keeps a connection for the branches of one client, which so share a session of the database.
 *
 * The branches take turns.  Each turn lasts until its branch has ended in the database, also if another
 * connection commits it.  A reservation has these states:
 *
 *   opening   Its first branch waits for a connection.  If it gets none, the reservation ends.
 *   busy      A branch has the connection.
 *   idle      Its permit is parked (admission.h), and its idle time runs.
 *   closing   It ends together with its last branch, and no other one may begin.
 *
 * A session is never replaced.  A later turn fails with TXC_ELOST if the reservation is gone, and also if its
 * client is wrong about the number of commits, because a rollback undoes the settings of PostgreSQL.
 */
#include "core/agent/open/branch.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

typedef enum reservation_state : uint8_t { OPENING, BUSY, IDLE, CLOSING } reservation_state_t;

typedef struct reservation {
    list_t link;
    reservation_state_t state;
    uint64_t number;    /* work_t.reservation */
    uint64_t sender;    /* its owner (msg_t.sender) */
    uint64_t key;       /* key_grant_t.key */
    uint64_t route;     /* to the client */
    turn_t turn;        /* as the client has last named it */
    branch_id_t branch; /* of that turn */
    uint64_t commits;   /* the true number */
    sequel_t sequel;    /* for the next branch */
    uint32_t n_permits; /* that its branches have; the parked one does not count */
    bool has_parked;    /* admission.c has its permit */
    uint64_t until_ms;  /* IDLE: when it ends */
} reservation_t;

static reservation_t *s_find (const open_t *self, uint8_t rm, uint64_t sender, uint64_t id)
{
    LIST_EACH (&self->reservations, link) {
        reservation_t *one = CONTAINER (link, reservation_t, link);
        if (one->turn.reservation == id && one->sender == sender && one->branch.rm == rm)
            return one;
    }
    return nullptr;
}

static reservation_t *s_numbered (const open_t *self, uint64_t number)
{
    LIST_EACH (&self->reservations, link) {
        if (CONTAINER (link, reservation_t, link)->number == number)
            return CONTAINER (link, reservation_t, link);
    }
    return nullptr;
}

static admission_t *s_admission (const open_t *self, const reservation_t *one)
{
    return self->context->admission[one->branch.rm];
}

static void s_free (const open_t *self, reservation_t *one)
{
    if (one->has_parked)
        admission_unpark (s_admission (self, one), one->number);
    list_remove (&one->link);
    free (one);
}

void reserved_destroy_all (open_t *self)
{
    LIST_EACH (&self->reservations, link)
        s_free (self, CONTAINER (link, reservation_t, link));
}

/* A branch that waits for its turn gets the permit first, and reserved_admit then refuses it. */
static void s_close (open_t *self, reservation_t *one)
{
    one->state = CLOSING;
    if (one->n_permits > 0)
        return;

    branch_id_t id = context_rm_id (self->context, one->branch.rm);
    context_work (self->context, WORK_UNRESERVE, &id, 0)->reservation = one->number;
    s_free (self, one);
}

static void s_renew (open_t *self, reservation_t *one)
{
    one->until_ms = self->context->now_ms + self->context->config.idle_ms;
    self->idle_due_ms = earlier_ms (self->idle_due_ms, one->until_ms);
}

/* --- turns --------------------------------------------------------------------------------------- */

static bool s_has_turn (const open_t *self, const branch_id_t *id, const msg_t *exec)
{
    return exec->exec.turn.reservation != 0 && self->context->config.rms[id->rm].reserves;
}

static int s_fail_gone (errinfo_t *error)
{
    return error_set (
        error, TXC_ELOST,
        "the session is lost: its connection has broken, or was idle for longer than the agent's "
        "session_idle");
}

int reserved_check (const open_t *self, const branch_id_t *id, const msg_t *exec, errinfo_t *error)
{
    if (!s_has_turn (self, id, exec))
        return TXC_OK;

    const turn_t *turn = &exec->exec.turn;
    const reservation_t *one = s_find (self, id->rm, exec->sender, turn->reservation);
    if (one && turn->number <= one->turn.number)
        return error_set (error, TXC_ENOTA, "a later transaction has taken the reserved connection");

    bool can_follow = one && (one->state == BUSY || one->state == IDLE);
    return can_follow || (!one && turn->number == 1) ? TXC_OK : s_fail_gone (error);
}

branch_id_t reserved_begin_turn (open_t *self, const branch_t *branch, const msg_t *exec, permit_t *request)
{
    if (!s_has_turn (self, &branch->id, exec))
        return (branch_id_t){};

    reservation_t *one = s_find (self, branch->id.rm, exec->sender, exec->exec.turn.reservation);
    request->use = one ? PERMIT_FOLLOWS : PERMIT_RESERVES;
    if (!one) {
        one = mem_alloc (sizeof *one);
        *one = (reservation_t){.state = OPENING, .number = ++self->context->numbers, .sender = exec->sender};
        list_append (&self->reservations, &one->link);
    }

    branch_id_t before = one->branch;
    request->reservation = one->number;
    one->n_permits++;
    one->branch = branch->id;
    one->turn = exec->exec.turn;
    one->key = exec->grant.key;
    one->route = exec->route;
    return before;
}

int reserved_admit (open_t *self, const permit_t *permit, errinfo_t *error)
{
    if (!permit->reservation)
        return TXC_OK;

    reservation_t *one = s_numbered (self, permit->reservation);
    one->has_parked = false;
    if (one->state == CLOSING)
        return s_fail_gone (error);
    if (one->commits != one->turn.commits) {
        one->state = CLOSING;
        return error_set (
            error, TXC_ELOST,
            "the session is lost, because its last transaction has not ended there as its client "
            "believes");
    }

    if (one->state == IDLE)
        one->state = BUSY;
    return TXC_OK;
}

void reserved_describe (const open_t *self, const permit_t *permit, work_t *work)
{
    work->reservation = permit->reservation;
    if (permit->reservation)
        work->sequel = s_numbered (self, permit->reservation)->sequel;
}

void reserved_confirm (open_t *self, const permit_t *permit)
{
    reservation_t *one = s_numbered (self, permit->reservation);
    one->sequel = SEQUEL_NEXT;
    if (one->state == OPENING)
        one->state = BUSY;
}

void reserved_return (open_t *self, permit_t **permit_p, turn_end_t end)
{
    permit_t *permit = *permit_p;
    if (!permit || !permit->reservation) {
        admission_leave (permit_p);
        return;
    }

    reservation_t *one = s_numbered (self, permit->reservation);
    ASSERT (one->n_permits > 0);
    one->n_permits--;
    if (permit->granted_ms == NEVER_MS) {
        admission_leave (permit_p);
    } else {
        admission_park (s_admission (self, one), permit);
        *permit_p = nullptr;
        one->has_parked = true;
        one->commits += end == TURN_COMMITTED;
        if (end == TURN_UNDONE)
            one->sequel = SEQUEL_UNDOES;
        if (one->state == BUSY)
            one->state = end == TURN_LOST ? CLOSING : IDLE;
    }

    if (one->state == OPENING || one->state == CLOSING)
        s_close (self, one);
    else
        s_renew (self, one);
}

void open_return (open_t *self, returned_t returned)
{
    reserved_return (self, &returned.permit, returned.end);
}

/* --- the end of a reservation -------------------------------------------------------------------- */

void open_reservation_notice (open_t *self, uint8_t rm, const msg_t *notice)
{
    ASSERT (notice->type == MSG_RESERVATION_NOTICE);
    reservation_t *one = s_find (self, rm, notice->sender, notice->reservation_notice.reservation);
    if (!one)
        return;

    one->route = notice->route;
    if (notice->reservation_notice.ends)
        s_close (self, one);
    else
        s_renew (self, one);
}

void open_unreserve (open_t *self, uint64_t number)
{
    reservation_t *one = s_numbered (self, number);
    if (one)
        s_close (self, one);
}

void reserved_abandon (open_t *self, uint8_t rm)
{
    LIST_EACH (&self->reservations, link) {
        reservation_t *one = CONTAINER (link, reservation_t, link);
        if (one->branch.rm == rm)
            s_close (self, one);
    }
}

void reserved_tick (open_t *self)
{
    if (self->idle_due_ms > self->context->now_ms)
        return;

    self->idle_due_ms = NEVER_MS;
    LIST_EACH (&self->reservations, link) {
        reservation_t *one = CONTAINER (link, reservation_t, link);
        if (one->state != IDLE || one->n_permits > 0)
            continue;
        if (one->until_ms <= self->context->now_ms)
            s_close (self, one);
        else
            self->idle_due_ms = earlier_ms (self->idle_due_ms, one->until_ms);
    }
}

void open_each_reservation (const open_t *self, reservation_visit_fn *visit, void *arg)
{
    LIST_EACH (&self->reservations, link) {
        const reservation_t *one = CONTAINER (link, reservation_t, link);
        if (one->state != CLOSING)
            visit (arg, &(reservation_view_t){.number = one->number,
                                              .key = one->key,
                                              .route = one->route,
                                              .rm = self->context->config.rms[one->branch.rm].name});
    }
}
