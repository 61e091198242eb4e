/* SPDX-License-Identifier: Apache-2.0 */
/* steps.h - tells the operator what to install where, and in which order. */
#ifndef TXCTL_APPLY_STEPS_H
#define TXCTL_APPLY_STEPS_H

#include "txctl/apply/description.h"

/* Prints the lines in which the description differs from that of the last verified revision, which may be
 * NULL. */
void steps_print_difference (description_t *description, const layout_t *verified);

/* Prints what the layout's revision means for keys, databases and daemons.  `verified` may be NULL. */
void steps_print_changes (description_t *description, const layout_t *layout, const layout_t *verified);

/* Prints these changes, and the steps from the last verified revision to that of the layout.  Each command is
 * indented. */
void steps_print (description_t *description, const layout_t *layout, const layout_t *verified,
                  const char *directory);

#endif
