/* SPDX-License-Identifier: Apache-2.0 */
/*
 * two_phase.h - two-phase commit with presumed abort: the first applied record decides.
 */
#ifndef CORE_COORDINATOR_PROTOCOLS_TWO_PHASE_H
#define CORE_COORDINATOR_PROTOCOLS_TWO_PHASE_H

#include "core/coordinator/protocols/protocol.h"

extern const protocol_t protocol_2pc;

#endif
