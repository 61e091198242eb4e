/* SPDX-License-Identifier: Apache-2.0 */
/*
 * module.h - loads the plugin of a resource manager.
 */
#ifndef PLUGIN_MODULE_H
#define PLUGIN_MODULE_H

#include <txcoord/txc_rm.h>

#include "core/protocol/message.h"

typedef struct module {
    void *handle;
    const txc_rm_switch_t *plugin;
} module_t;

/* Loads txc_rm_NAME.so from the first of the directories (separated by ':') that has it, and checks its
 * version.  NULL means ../lib/txcoord/plugins from the program's directory, and then the directory that was
 * configured for the build.  TXC_OK, or TXC_ECONFIG or TXC_EVERSION with error set. */
int module_load (module_t *self, const char *directories, const char *name, errinfo_t *error);
void module_unload (module_t *self);

#endif
