/* SPDX-License-Identifier: Apache-2.0 */
/* description.h - reads cluster.cfg, in which an operator describes a cluster.  txcoord-cluster.cfg(5) has
 * its keys. */
#ifndef TXCTL_APPLY_DESCRIPTION_H
#define TXCTL_APPLY_DESCRIPTION_H

#include "config/settings.h"
#include "config/writer.h"
#include "txctl/apply/layout.h"

#define DESCRIPTION_FILE "cluster.cfg"

typedef struct description {
    config_t *config;
    region_t region; /* owns the texts and lists of all layouts of this run */
    layout_t wanted; /* without keys, passwords and the numbers of replicas */
} description_t;

/* False: stderr says what is wrong.  description_fini must follow in both cases. */
bool description_read (description_t *self, const char *file);
void description_fini (description_t *self);

/* Returns the value of SECTION/NAME/KEY, or "". */
const char *description_text (description_t *self, const char *section, const char *name, const char *key);

/* Adds all below this path to a section. */
void description_copy (description_t *self, const char *path, writer_t *section);

/* Returns the same as lines of a configuration file, indented to this depth. */
const char *description_settings (description_t *self, const char *path, int depth);

/* Returns the description without its comments, with a line "SECTION/KEY = VALUE" for each value, and a line
 * "SECTION" for each section that is empty. */
const char *description_lines (description_t *self);

/* Returns the names in this database's setting `accept`, with commas between them. */
const char *description_accepted (description_t *self, const char *database);

/* True if an administrator sets this database up with the scripts, so that txctl must not try it. */
bool description_is_prepared (description_t *self, const char *database);

#endif
