/* SPDX-License-Identifier: Apache-2.0 */
/* party.h - describes a session that waits for a lock, or that has one. */
#ifndef SHARED_PARTY_H
#define SHARED_PARTY_H

#include <txcoord/txc_rm.h>

#include "base/bounds.h"

/* A session, as the server lists it.  Each text may be NULL. */
typedef struct listed_session {
    const char *who; /* begins with "session NUMBER" */
    const char *statement;
    bool is_mysql;
    bool is_in_own_database;
} listed_session_t;

typedef struct party_texts {
    char text[TEXT_MAX + 1], without_values[TEXT_MAX + 1];
} party_texts_t;

/* Returns a description that borrows `texts`.  A server lists the sessions of all its databases, but a key's
 * right to see values ends at its own.  So a statement in another database is masked in both texts. */
txc_rm_party_t party_describe (listed_session_t session, party_texts_t *texts);

#endif
