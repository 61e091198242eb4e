/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coord_damage.h - the open damage in words, and its acknowledgement.
 */
#ifndef TXCOORD_COORD_DAMAGE_H
#define TXCOORD_COORD_DAMAGE_H

#include "txcoord/coord_answer.h"

/* Returns the list "damage" of a status. */
status_damage_list_t coord_damage_list (const coord_t *self, region_t *region);

/* Carries out the command "acknowledge", and answers it. */
void coord_damage_acknowledge (coord_t *self, uint64_t route, const json_t *request);

#endif
