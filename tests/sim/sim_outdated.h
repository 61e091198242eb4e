/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_outdated.h - checks that a copy which lacks a logged commit waits for consent, and that no other does.
 */
#ifndef SIM_SIM_OUTDATED_H
#define SIM_SIM_OUTDATED_H

#include "sim_rm.h"

/* Checks that the server of this request may take a new branch. */
void sim_outdated_check_begin (sim_t *sim, const sim_request_t *request);

/* Checks that the agent has a reason to hold this server. */
void sim_outdated_check_hold (sim_t *sim, const sim_server_t *server);

/* An operator has accepted what this server lacks now. */
void sim_outdated_accept (const sim_server_t *server);

#endif
