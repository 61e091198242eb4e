/* SPDX-License-Identifier: Apache-2.0 */
/* bundle.h - packs the daemons' files for the tool that carries them. */
#ifndef TXCTL_APPLY_BUNDLE_H
#define TXCTL_APPLY_BUNDLE_H

#include "txctl/apply/render.h"

/* Adds the script `install` to the directory of each machine, or else values.json and secrets.json for
 * Helm. */
void bundle_add (rendering_t *files);

#endif
