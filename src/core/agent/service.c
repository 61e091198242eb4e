/*
 * A service: a resource manager whose branch is one call, the try.  Commit is
 * "confirm", and rollback "cancel" (Pardon and Pautasso, "Atomic Distributed
 * Transactions: a RESTful Design").
 *
 * A try has its effect at once, so it is the last statement of its branch.  A
 * service has no session whose end would undo a try, or keep a late one from
 * running.  So a try counts as prepared from the moment when it is sent, until
 * the service itself answers a cancel.  Everything else is two-phase commit.
 */

#include "core/agent/private.h"

static const char *s_refuses (const msg_t *first)
{
    if (first->exec.enlist)
        return "no connection can be enlisted at a service";
    if (first->gtrid.mode != MODE_2PC)
        return "a service takes part only in transactions of mode 2pc";
    return first->exec.last
               ? NULL
               : "a service takes one call, as the only statement of its branch (doc/services.md)";
}

static bool s_answers (agent_t *self, const msg_t *prepare, uint8_t rm, branch_t *branch)
{
    return agent_two_phase.answers (self, prepare, rm, branch);
}

static void s_vote (agent_t *self, branch_t *branch)
{
    agent_two_phase_vote (self, branch);
}

const agent_protocol_t agent_service = {
    .early_votes = true,
    .sessionless = true,
    .refuses = s_refuses,
    .token = agent_random_token,
    .answers = s_answers,
    .take_participants = agent_take_participants,
    .vote = s_vote,
    .ask_others = agent_ask_peers,
};
