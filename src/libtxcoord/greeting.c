/*
 * Greetings: the facts that the library asks a PostgreSQL session before it begins
 * a branch there.
 *
 * Privileges can change while a session lives, so a greeting is kept only for a
 * short time.  Each thread has its own cache, which needs no lock: most
 * connections are used by one thread.
 */
#include "config.h"

#include <string.h>

#include "base/mem.h"
#include "libtxcoord/enlisted.h"
#include "libtxcoord/pump.h"

enum { GREETINGS = 16, GOOD_FOR_MS = 30000 };

typedef struct s_greeting {
    const void *arg;
    unsigned long long session; /* 0: free */
    uint64_t until_ms;
    char rm[RM_NAME_MAX + 1];
    greeted_t greeted;
} s_greeting_t;

static _Thread_local s_greeting_t s_greetings[GREETINGS];
static _Thread_local unsigned s_next;

/* Returns the driver's number for the session, or 0 if the driver cannot tell it. */
static unsigned long long s_session (const enlisted_t *self)
{
    return self->driver.session ? self->driver.session (self->arg) : 0;
}

static s_greeting_t *s_find (const enlisted_t *self)
{
    unsigned long long session = s_session (self);
    for (unsigned i = 0; session && i < GREETINGS; i++) {
        s_greeting_t *one = &s_greetings[i];
        if (one->session == session && one->arg == self->arg && strcmp (one->rm, self->rm) == 0 &&
            one->until_ms >= pump_now_ms())
            return one;
    }
    return NULL;
}

bool greeting_recall (enlisted_t *self)
{
    const s_greeting_t *one = s_find (self);
    if (!one)
        return false;
    self->session = one->greeted;
    return true;
}

void greeting_note_prepared (const enlisted_t *self, bool wrote)
{
    s_greeting_t *one = s_find (self);
    if (one)
        one->greeted.writes = wrote;
}

void greeting_save (const enlisted_t *self)
{
    unsigned long long session = s_session (self);
    if (!session)
        return;
    s_greeting_t *one = s_find (self);
    if (!one)
        one = &s_greetings[s_next++ % GREETINGS];
    one->arg = self->arg;
    one->session = session;
    one->until_ms = pump_now_ms() + GOOD_FOR_MS;
    copy_text (one->rm, sizeof one->rm, self->rm);
    one->greeted = self->session;
}
