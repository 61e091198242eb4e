/* SPDX-License-Identifier: Apache-2.0 */
/* Answers to operators.  An answer that reports a change is held back until the change has taken effect. */
#include "config.h"

#include "txcoord/coord_answer.h"

#include <stdlib.h>
#include <string.h>

/* How many election time-outs the answer to a transfer of leadership may wait while no leader is known. */
enum { VACANCY_ELECTIONS = 10 };

/* --- answers --------------------------------------------------------------------------- */

static void s_send (coord_t *self, uint64_t route, blob_t *body)
{
    msg_t reply = {.type = MSG_ADMIN_REPLY, .body = body};
    crash_send (msg_name (reply.type));
    net_send (self->net, route, &reply);
}

/* Encodes the answer as text, and frees the answer. */
static blob_t *s_encode (json_t *answer)
{
    char *text = json_dumps (answer, JSON_COMPACT);
    json_decref (answer);
    blob_t *body = text ? blob_new (text, strlen (text)) : NULL;
    free (text);
    return body;
}

void coord_answer (coord_t *self, uint64_t route, json_t *answer)
{
    blob_t *body = s_encode (answer);
    if (body)
        s_send (self, route, body);
    blob_destroy (&body);
}

json_t *coord_answer_finish (fields_t fields, const void *from, region_t *region)
{
    json_t *answer = fields_write (fields, from);
    region_clear (region);
    return answer;
}

json_t *coord_answer_change (const char *format, ...)
{
    region_t region = {0};
    va_list args;
    va_start (args, format);
    answer_change_t change = {.ok = true, .text = region_vprintf (&region, format, args)};
    va_end (args);

    return coord_answer_finish (answer_change_fields(), &change, &region);
}

json_t *coord_answer_error (int code, const char *text)
{
    return fields_write (answer_refusal_fields(), &(answer_refusal_t){.code = code, .error = text});
}

bool coord_answer_find_leader (const replica_status_t *status, status_leader_t *leader)
{
    for (uint32_t i = 0; i < status->n_members; i++) {
        *leader =
            (status_leader_t){.replica = status->members[i].id, .endpoint = status->members[i].endpoint};
        if (leader->replica == status->leader)
            return true;
    }
    return false;
}

json_t *coord_answer_not_leader (const replica_status_t *status)
{
    status_leader_t leader;
    bool knows_other = status->leader != status->id && coord_answer_find_leader (status, &leader);

    answer_redirection_t answer = {
        .refusal = {.code = TXC_ENOTLEADER, .error = txc_strerror (TXC_ENOTLEADER)},
        .leader = knows_other ? &leader : NULL};
    return fields_write (answer_redirection_fields(), &answer);
}

json_t *coord_answer_busy (void)
{
    return coord_answer_error (TXC_EOVERLOAD, "too many requests of operators wait; try again later");
}

/* --- answers that wait ---------------------------------------------------------------------- */

bool coord_answer_may_hold (const coord_t *self)
{
    return self->n_held < COORD_HELD_MAX;
}

void coord_answer_hold (coord_t *self, uint64_t route, json_t *answer)
{
    replica_status_t status;
    replica_status (self->replica, &status);
    blob_t *body = s_encode (answer);
    if (body)
        self->held[self->n_held++] =
            (coord_held_t){.route = route, .slot = status.proposed_slot, .epoch = status.epoch, .body = body};
    coord_admin_held (self);
}

void coord_answer_hold_transfer (coord_t *self, uint64_t route, uint32_t successor)
{
    self->held[self->n_held++] =
        (coord_held_t){.route = route, .successor = successor, .since_ms = self->now_ms};
    coord_admin_held (self);
}

/* Returns the replica that is known to have won an election, or 0.  A leader that hands over names its
 * successor at once.  But its highest promise stays its own ballot until the successor has campaigned. */
static uint32_t s_elected (const replica_status_t *status)
{
    return status->leader == status->promised.replica ? status->leader : 0;
}

/* Answers a transfer of leadership.  Returns false if the answer must still wait.  txctl repeats the request
 * after each of these errors, at the replica that leads then. */
static bool s_answer_transfer (coord_t *self, const coord_held_t *held, const replica_status_t *status)
{
    uint32_t elected = s_elected (status);
    bool is_other = elected && elected != status->id;
    bool is_wanted = held->successor ? elected == held->successor : is_other;
    uint64_t elections = (self->now_ms - held->since_ms) / self->group.election_ms;
    json_t *answer;
    if (is_wanted)
        answer = coord_answer_change ("replica %u leads now", elected);
    else if (status->leading && !status->is_handing_over)
        answer = coord_answer_error (TXC_ENOTREADY,
                                     "the other replica did not take over in time: this replica still leads");
    else if (is_other || (!status->leading && elections >= VACANCY_ELECTIONS))
        answer = coord_answer_not_leader (status);
    else
        return false;
    coord_answer (self, held->route, answer);
    return true;
}

/* Answers a change if it was applied, or if leadership was lost.  Returns false if the answer must still
 * wait. */
static bool s_answer_applied (coord_t *self, const coord_held_t *held, const replica_status_t *status)
{
    bool leads = status->leading && epoch_compare (status->epoch, held->epoch) == 0;
    if (leads && held->slot > status->applied_slot)
        return false;
    if (leads)
        s_send (self, held->route, held->body);
    else /* the change may or may not survive, so the operator must ask the next leader */
        coord_answer (self, held->route, coord_answer_not_leader (status));
    return true;
}

void coord_admin_held (coord_t *self)
{
    if (self->n_held == 0)
        return;

    replica_status_t status;
    replica_status (self->replica, &status);

    size_t kept = 0;
    for (size_t i = 0; i < self->n_held; i++) {
        coord_held_t held = self->held[i];
        bool answered =
            held.body ? s_answer_applied (self, &held, &status) : s_answer_transfer (self, &held, &status);
        if (answered)
            blob_destroy (&held.body);
        else
            self->held[kept++] = held;
    }
    self->n_held = kept;
}

void coord_admin_fini (coord_t *self)
{
    while (self->n_held)
        blob_destroy (&self->held[--self->n_held].body);
}
