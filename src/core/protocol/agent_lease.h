/* SPDX-License-Identifier: Apache-2.0 */
/*
 * agent_lease.h - the time for which a client may rely on its list of the agents' keys.
 *
 * doc/internals/replicated-log.md has the rules.
 */
#ifndef CORE_PROTOCOL_AGENT_LEASE_H
#define CORE_PROTOCOL_AGENT_LEASE_H

#include "base/id.h"
#include "core/protocol/message.h"

/* A new leader must wait out the leases of earlier ones, whose settings it does not know. */
enum { AGENT_LEASE_MAX_MS = 10000 };

/* An agent lease never outlasts its session. */
static inline uint32_t agent_lease_ms (uint32_t session_lease_ms)
{
    return session_lease_ms < AGENT_LEASE_MAX_MS ? session_lease_ms : AGENT_LEASE_MAX_MS;
}

/* Returns the number that identifies the body of an AGENT_KEYS.  It is never 0. */
static inline uint64_t agent_keys_digest (const blob_t *body)
{
    return digest64 (0, body ? blob_data (body) : NULL, blob_size (body)) | 1;
}

#endif
