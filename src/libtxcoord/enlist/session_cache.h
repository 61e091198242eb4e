/*
 * session_cache.h - the facts that the library asks a database session before it begins a branch there.
 *
 * All threads of a client share them, because pools and event loops give a connection to another thread for
 * each transaction.  Privileges can change while a session lives, so an entry is kept only for a short
 * time.
 */
#ifndef LIBTXCOORD_ENLIST_SESSION_CACHE_H
#define LIBTXCOORD_ENLIST_SESSION_CACHE_H

#include <stdbool.h>

typedef struct session_cache session_cache_t;
struct enlisted;

typedef struct cached_session {
    bool checked; /* the agent can finish the branches of the session's role */
    bool writes;  /* the session's latest branch has written */
} cached_session_t;

session_cache_t *session_cache_new (void);
void session_cache_destroy (session_cache_t **self_p);

/* Sets enlisted->session, if there is a recent entry for that session. */
void session_cache_recall (struct enlisted *enlisted);
void session_cache_save (const struct enlisted *enlisted);
/* Notes whether the session's latest branch has written. */
void session_cache_note_prepared (const struct enlisted *enlisted, bool wrote);

#endif
