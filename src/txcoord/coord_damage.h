/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coord_damage.h - describes the damage that no operator has acknowledged yet, and takes acknowledgements.
 *
 * Damage is a transaction that is or may be mixed (committed in some databases, and rolled back in others),
 * or an event after which such transactions cannot be ruled out.
 */
#ifndef TXCOORD_COORD_DAMAGE_H
#define TXCOORD_COORD_DAMAGE_H

#include "txcoord/coord_answer.h"

/* Returns the list "damage" of a status. */
status_damage_list_t coord_damage_list (const coord_t *self, region_t *region);

/* Carries out the command "acknowledge", and returns its answer. */
json_t *coord_damage_acknowledge (coord_t *self, const json_t *request);

#endif
