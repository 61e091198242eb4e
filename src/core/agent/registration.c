/*
 * Registered connections: branches that begin without a message.
 *
 * When the agent accepts an enlisted branch, it registers its connection.  For
 * the next second, the library begins further branches there by itself.  Their
 * tokens begin with the number of the registration.  So the agent can create
 * such a branch when it first hears of it, from whomever: from then on it is
 * like one whose ENLIST came late.
 *
 * The library ends the registration when these branches are over.  If its
 * session is closed before that, the application may have stopped with a branch
 * open that nobody has heard of.  The agent then ends the database session if
 * this is still in a transaction of that second, and searches for prepared
 * branches.
 */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/agent/private.h"

enum {
    /* A branch that the agent does not know began at most this long after the registration. */
    BEGUN_MS = 2 * REGISTRATION_MS,
    STALLED_MIN_MS = 1000, /* a younger transaction is not one of a session that has lapsed */
    KEEP_MS =
        600000, /* if the library does not end it; counts only while a leader says that its session is open */
    REGISTRATIONS_MAX = 65536,
    OVERBOOKING = 2 /* times max_branches, up to which branches are adopted */
};

typedef enum registration_state {
    REGISTRATION_OPEN,
    REGISTRATION_CLOSED,     /* the application's session is closed */
    REGISTRATION_FENCING,    /* WORK_END_STALLED is out */
    REGISTRATION_AWAITS_SCAN /* it waits for the next scan */
} registration_state_t;

typedef struct registration {
    hash_node_t node;
    list_t link;   /* oldest first */
    gtrid_t gtrid; /* of the branch that came with it */
    uint64_t number;
    uint8_t rm;
    uint8_t state; /* registration_state_t */
    uint64_t began_ms, kept_ms;
    uint64_t stamp; /* the hybrid clock at began_ms */
    bool replayed;  /* an earlier incarnation made it, which may have ended some of its branches; began_ms is
                       the start of this one */
    uint64_t route, copy; /* as the reply has told the library */
    epoch_t epoch;
    uint64_t scan; /* AWAITS_SCAN: the latest one that was given out then */
    char evidence[EVIDENCE_MAX + 1];
} registration_t;

static registration_t *s_find (const agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token)
{
    hash_node_t *node = hash_first (&self->registrations_table, mix64 (registration_of (token)));
    for (; node; node = hash_next (node)) {
        registration_t *one = CONTAINER (node, registration_t, node);
        if (one->rm == rm && one->gtrid.session == gtrid->session && one->gtrid.cluster == gtrid->cluster)
            return one;
    }
    return NULL;
}

/* Branches can be adopted under it.  one may be NULL. */
static bool s_is_open (const registration_t *one)
{
    return one && one->state == REGISTRATION_OPEN && !one->replayed;
}

static registration_t *s_add (agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token,
                              const char *evidence)
{
    registration_t *one = mem_calloc (1, sizeof *one);
    one->gtrid = *gtrid;
    one->number = registration_of (token);
    one->rm = rm;
    one->began_ms = self->now_ms;
    one->stamp = self->clock;
    copy_text (one->evidence, sizeof one->evidence, evidence);
    hash_add (&self->registrations_table, &one->node, mix64 (one->number));
    list_append (&self->registrations, &one->link);
    return one;
}

static void s_remove (agent_t *self, registration_t *one)
{
    hash_remove (&self->registrations_table, &one->node);
    list_remove (&one->link);
    free (one);
}

/* Not forced, like the owner of a branch.  kind: JOURNAL_OWNER, JOURNAL_FORGET. */
static void s_write (agent_t *self, const registration_t *one, journal_kind_t kind)
{
    jrec_t record = {
        .kind = (uint8_t) kind, .gtrid = one->gtrid, .token = one->number, .flags = JOURNAL_REGISTRATION};
    memcpy (record.rm, self->config.rms[one->rm].name, sizeof record.rm);
    record.number = one->stamp;
    if (kind == JOURNAL_OWNER)
        memcpy (record.text, one->evidence, sizeof record.text);
    agent_journal (self, &record, false);
}

static void s_forget (agent_t *self, registration_t *one)
{
    s_write (self, one, JOURNAL_FORGET);
    s_remove (self, one);
}

/* --- beginning and end ------------------------------------------------------------- */

void agent_connection_register (agent_t *self, branch_t *branch)
{
    ASSERT (branch->enlisted && branch->state == BRANCH_ACTIVE);
    if (self->registrations_table.count >= REGISTRATIONS_MAX || !registration_of (branch->token) ||
        s_find (self, &branch->gtrid, branch->rm, branch->token))
        return;
    registration_t *one = s_add (self, &branch->gtrid, branch->rm, branch->token, branch->evidence);
    one->route = branch->owner_route;
    one->copy = branch->copy;
    one->epoch = self->epoch;
    s_write (self, one, JOURNAL_OWNER);
}

bool agent_connection_is_registered (const agent_t *self, const branch_t *branch)
{
    const registration_t *one = s_find (self, &branch->gtrid, branch->rm, branch->token);
    return s_is_open (one);
}

void agent_connection_unregister (agent_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_OWNER_WORD && message->owner_word.unregisters);
    int rm = agent_rm_index (self, message->rm);
    registration_t *one = rm < 0 ? NULL : s_find (self, &message->gtrid, (uint8_t) rm, message->token);
    if (one)
        s_forget (self, one);
}

/* --- its branches ------------------------------------------------------------------- */

/* True if the branch has already ended here. */
static bool s_has_ended (agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token)
{
    return gtrid->n < agent_session_of (self, gtrid->session)->floor ||
           agent_proof (self, gtrid, rm, token) || agent_was_committed (self, gtrid, rm, token);
}

branch_t *agent_branch_adopt (agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token)
{
    const registration_t *one = s_find (self, gtrid, rm, token);
    if (!s_is_open (one) || gtrid->mode == MODE_3PC || agent_branch_find (self, gtrid, rm, token) ||
        s_has_ended (self, gtrid, rm, token))
        return NULL;
    if (self->rms[rm].branches / OVERBOOKING >= self->config.rms[rm].max_branches)
        return NULL; /* a client may invent them; a real one is treated like one of an earlier incarnation */
    branch_t *branch = agent_branch_begin (self, gtrid, rm, token, 0);
    branch->began_epoch = one->epoch;
    branch->owner_route = one->route;
    branch->home = one->copy;
    agent_enlist (branch, one->evidence);
    return branch;
}

const char *agent_registration_evidence (const agent_t *self, const gtrid_t *gtrid, uint8_t rm,
                                         uint64_t token)
{
    const registration_t *one = s_find (self, gtrid, rm, token);
    return one ? one->evidence : NULL;
}

bool agent_registration_is_replayed (const agent_t *self, const gtrid_t *gtrid, uint8_t rm, uint64_t token)
{
    const registration_t *one = s_find (self, gtrid, rm, token);
    return one && one->replayed;
}

/* --- applications that are gone --------------------------------------------------------- */

void agent_registrations_each (agent_t *self, void (*visit) (agent_t *self, const gtrid_t *gtrid, void *arg),
                               void *arg)
{
    LIST_EACH (&self->registrations, link)
    visit (self, &CONTAINER (link, registration_t, link)->gtrid, arg);
}

/* Only the hybrid clock outlasts a restart.  It may have been a heartbeat behind at the registration. */
static uint64_t s_age_ms (const agent_t *self, const registration_t *one)
{
    uint64_t age_ms = self->now_ms - one->began_ms, began_ms = hlc_ms (one->stamp) + self->config.hello_ms;
    return one->replayed && hlc_ms (self->clock) > began_ms + age_ms ? hlc_ms (self->clock) - began_ms
                                                                     : age_ms;
}

/* The application has opened another session, and has enlisted the connection again. */
static bool s_is_in_use (agent_t *self, const registration_t *one)
{
    LIST_EACH (&self->open, link)
    {
        const branch_t *branch = CONTAINER (link, branch_t, link);
        if (branch->rm == one->rm && branch->enlisted && branch->gtrid.session != one->gtrid.session &&
            branch->began_ms > one->began_ms && strcmp (branch->evidence, one->evidence) == 0)
            return true;
    }
    return false;
}

static void s_await_scan (agent_t *self, registration_t *one)
{
    one->state = REGISTRATION_AWAITS_SCAN;
    one->scan = self->scans;
    agent_scan_soon (self, one->rm);
}

static void s_end_stalled (agent_t *self, registration_t *one)
{
    if (s_is_in_use (self, one)) {
        s_await_scan (self, one);
        return;
    }
    uint64_t age_ms = s_age_ms (self, one) - BEGUN_MS;
    age_ms = age_ms < UINT32_MAX ? age_ms : UINT32_MAX;
    work_t *work = update_work (self->update, WORK_END_STALLED);
    work->rm = one->rm;
    work->scan = one->number;
    work->age_ms = age_ms > STALLED_MIN_MS ? (uint32_t) age_ms : STALLED_MIN_MS;
    memcpy (work->evidence, one->evidence, sizeof work->evidence);
    one->state = REGISTRATION_FENCING;
}

/* Each answer to a heartbeat leads here, until the registration is forgotten. */
void agent_registrations_closed (agent_t *self)
{
    LIST_EACH (&self->registrations, link)
    {
        registration_t *one = CONTAINER (link, registration_t, link);
        if (one->gtrid.cluster != self->cluster ||
            agent_session_of (self, one->gtrid.session)->closed != self->steps) {
            if (agent_session_of (self, one->gtrid.session)->named == self->named)
                one->kept_ms += self->config.hello_ms;
            if (one->kept_ms >= KEEP_MS)
                s_forget (self, one);
            continue;
        }
        if (one->state == REGISTRATION_OPEN)
            one->state = REGISTRATION_CLOSED;
        if (one->state == REGISTRATION_AWAITS_SCAN)
            agent_scan_soon (self, one->rm);
        else if (one->state == REGISTRATION_CLOSED && agent_rm_is_up (self, one->rm) &&
                 self->now_ms >= one->began_ms + BEGUN_MS)
            s_end_stalled (self, one);
    }
}

void agent_end_stalled_done (agent_t *self, const work_done_t *done)
{
    ASSERT (done->op == WORK_END_STALLED);
    hash_node_t *node = hash_first (&self->registrations_table, mix64 (done->scan));
    for (; node; node = hash_next (node)) {
        registration_t *one = CONTAINER (node, registration_t, node);
        if (one->rm != done->rm || one->state != REGISTRATION_FENCING)
            continue;
        if (done->status == WORK_OK)
            s_await_scan (self, one);
        else
            one->state = REGISTRATION_CLOSED;
    }
}

void agent_registrations_scanned (agent_t *self, uint8_t rm, uint64_t scan)
{
    LIST_EACH (&self->registrations, link)
    {
        registration_t *one = CONTAINER (link, registration_t, link);
        if (one->rm == rm && one->state == REGISTRATION_AWAITS_SCAN && one->scan < scan)
            s_forget (self, one);
    }
}

/* --- replay and checkpoint ----------------------------------------------------------- */

void agent_registration_replay (agent_t *self, const jrec_t *record)
{
    int rm = agent_rm_index (self, record->rm);
    if (rm < 0)
        return; /* of an RM that is no longer configured */
    registration_t *one = s_find (self, &record->gtrid, (uint8_t) rm, record->token);
    if (one)
        s_remove (self, one);
    if (record->kind != JOURNAL_OWNER)
        return;
    one = s_add (self, &record->gtrid, (uint8_t) rm, record->token, record->text);
    one->replayed = true;
    one->stamp = record->number;
}

void agent_registrations_start (agent_t *self)
{
    LIST_EACH (&self->registrations, link)
    CONTAINER (link, registration_t, link)->began_ms = self->now_ms;
}

void agent_registrations_checkpoint (agent_t *self)
{
    LIST_EACH (&self->registrations, link)
    s_write (self, CONTAINER (link, registration_t, link), JOURNAL_OWNER);
}

void agent_registrations_fini (agent_t *self)
{
    LIST_EACH (&self->registrations, link)
    s_remove (self, CONTAINER (link, registration_t, link));
    hash_fini (&self->registrations_table);
}
