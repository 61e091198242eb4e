/* SPDX-License-Identifier: Apache-2.0 */
/* render.h - makes the texts of all files of a layout.  Nothing is written to a disk here. */
#ifndef TXCTL_APPLY_RENDER_H
#define TXCTL_APPLY_RENDER_H

#include "txctl/apply/description.h"

typedef struct rendering {
    description_t *description;
    layout_t *layout;
    region_t *region;
    json_t *directories;      /* for each directory, an object with the name and the text of each file */
    const char *endpoints;    /* of the replicas, separated by commas */
    const char *replica_keys; /* the keyring of applications */
} rendering_t;

/* If the daemons' files differ from those of the layout's revision, the layout gets a new revision.  If they
 * are those of `running`, which all daemons have, it gets that revision back.  `running` may be NULL.  The
 * layout's daemons get their start_digest.  The caller owns `directories`. */
rendering_t render (description_t *description, layout_t *layout, const layout_t *running);

/* Returns the keyring that the daemons get with this layout, which must have been rendered before. */
const char *render_keyring (layout_t layout, region_t *region);

/* directory: "." for the cluster's directory itself. */
void render_put (rendering_t *self, const char *directory, const char *name, const char *text);

/* Returns the path below which an agent finds the password files of this database: "" or a directory with a
 * leading slash. */
const char *render_password_directory (const layout_t *layout, const char *database, region_t *region);

#endif
