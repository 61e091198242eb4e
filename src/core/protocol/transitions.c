/* SPDX-License-Identifier: Apache-2.0 */
#include "core/protocol/transitions.h"

#include "base/check.h"

void transitions_check (const transitions_t *self, unsigned from, unsigned to)
{
    ASSERT (from < self->n_states && to < self->n_states);
    INVARIANT (self->allowed[from][to]);
    (*self->reached)[from][to]++;
}
