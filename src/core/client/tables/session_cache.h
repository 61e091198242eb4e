/* SPDX-License-Identifier: Apache-2.0 */
/*
 * session_cache.h - keeps facts about the sessions of PostgreSQL.
 *
 * The facts outlast a transaction, so that the next branch on the same session need not ask for them again.
 */
#ifndef CORE_CLIENT_TABLES_SESSION_CACHE_H
#define CORE_CLIENT_TABLES_SESSION_CACHE_H

#include "core/branch/script.h"

typedef struct session_cache session_cache_t;

session_cache_t *session_cache_new (void);
void session_cache_destroy (session_cache_t **self_p);

/* These two copy script->pg.  They do nothing if the binding has not identified the session. */
void session_cache_recall (session_cache_t *self, script_t *script);
void session_cache_save (session_cache_t *self, const script_t *script);

/* Keeps the facts of a checked session under its kind (offers.c), which then serves as a session's number. */
void session_cache_save_kind (session_cache_t *self, const char *rm, uint64_t kind,
                              const pg_session_t *facts);

#endif
