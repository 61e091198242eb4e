/* SPDX-License-Identifier: Apache-2.0 */
/*
 * principals.h - which key may send requests in which session.
 *
 * Every account of a database can read the ids of transactions, and predict the
 * next ones.  So an id proves nothing.  Before the agent obeys the first request
 * of a key in a session, it asks the leader who has opened this session.  The
 * request waits meanwhile.  A principal never changes, so the answer is kept, and
 * may be late or repeated.
 *
 * A peer that needs no key may use every session.
 */
#ifndef CORE_AGENT_PRINCIPALS_H
#define CORE_AGENT_PRINCIPALS_H

#include "core/agent/context.h"

typedef struct principals principals_t;

/* Gets a request that waits no longer.  refusal NULL: the request is allowed.  TXC_ENOTREADY: the leader has
 * not answered in time, or too many requests wait. */
typedef void (principals_resume_fn) (void *arg, const msg_t *request, const errinfo_t *refusal);

principals_t *principals_new (context_t *context, principals_resume_fn *resume, void *arg);
void principals_destroy (principals_t **self_p);

/* Checks a client's request.  TXC_OK: the caller obeys it.  TXC_PENDING: the request goes to `resume`,
 * now or later.  Any other code is set in error, and refuses the request. */
int principals_check (principals_t *self, const msg_t *request, errinfo_t *error);

/* Takes PRINCIPAL_REPLY, and resumes each request that has waited for it. */
void principals_reply (principals_t *self, const msg_t *reply);

#endif
