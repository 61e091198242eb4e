/* SPDX-License-Identifier: Apache-2.0 */
/* steps.h - tells the operator what to install where, and in which order. */
#ifndef TXCTL_APPLY_STEPS_H
#define TXCTL_APPLY_STEPS_H

#include "txctl/apply/description.h"

/* Prints the steps from the last verified revision to that of the layout.  Each command is indented. */
void steps_print (description_t *description, const layout_t *layout, const char *directory);

#endif
