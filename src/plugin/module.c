/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "plugin/module.h"

#include <dlfcn.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"

/* Returns the path of the plugin's file, which the caller frees, or NULL if no directory has it. */
static char *s_find (const char *directories, const char *name)
{
    size_t size = strlen (directories) + strlen (name) + 32;
    char *path = mem_alloc (size);
    while (*directories) {
        size_t length = strcspn (directories, ":");
        snprintf (path, size, "%.*s/txc_rm_%s.so", (int) length, directories, name);
        if (length && access (path, F_OK) == 0)
            return path;
        directories += length;
        if (*directories == ':')
            directories++;
    }

    free (path);
    return NULL;
}

/* Writes the default directories.  The first one lies beside the program, so that an unpacked release finds
 * its own plugins wherever it is. */
static void s_default_directories (char *directories, size_t size)
{
    char program[PATH_MAX] = "";
    bool known = readlink ("/proc/self/exe", program, sizeof program - 1) > 0;
    if (known)
        snprintf (directories, size, "%s/../lib/txcoord/plugins:%s", dirname (program), PLUGIN_DIR);
    else
        copy_text (directories, size, PLUGIN_DIR);
}

static bool s_has_connection (const txc_rm_connection_t *c)
{
    return c && c->open && c->close && c->connect && c->disconnect && c->is_alive && c->ping && c->cancel &&
           c->check && c->identify;
}

static bool s_has_branch (const txc_rm_branch_t *b)
{
    return b && b->start && b->execute && b->prepare && b->end;
}

static bool s_has_recovery (const txc_rm_recovery_t *r)
{
    return r && r->list_prepared && r->finish;
}

/* A missing function would crash the agent at its first call.  An optional group is absent or complete. */
static bool s_is_whole (const txc_rm_switch_t *p)
{
    const txc_rm_markers_t *m = p->markers;
    const txc_rm_sessions_t *s = p->sessions;
    if (m && !(m->settle && m->list_markers && m->sweep))
        return false;
    if (s && !(s->session && s->list_sessions && s->lock_waits && s->end_session))
        return false;
    return p->name && p->keys && s_has_connection (p->connection) && s_has_branch (p->branch) &&
           s_has_recovery (p->recovery);
}

static int s_check (const txc_rm_switch_t *plugin, const char *path, const char *name, errinfo_t *error)
{
    if (!plugin || plugin->abi != TXC_RM_ABI)
        return error_set (
            error, TXC_EVERSION,
            "plugin %.150s has version %u, but this program needs %u: install both from the same release",
            path, plugin ? plugin->abi : 0u, TXC_RM_ABI);
    if (!s_is_whole (plugin) || strcmp (plugin->name, name) != 0)
        return error_set (error, TXC_EVERSION, "plugin %.150s is not the plugin '%s', or lacks functions",
                          path, name);
    return TXC_OK;
}

int module_load (module_t *self, const char *directories, const char *name, errinfo_t *error)
{
    char defaults[2 * PATH_MAX];
    if (!directories) {
        s_default_directories (defaults, sizeof defaults);
        directories = defaults;
    }

    char *path = s_find (directories, name);
    if (!path)
        return error_set (error, TXC_ECONFIG,
                          "there is no plugin '%.31s': no txc_rm_%.31s.so in %.120s (Debian: txcoord-agent)",
                          name, name, directories);

    self->handle = dlopen (path, RTLD_NOW | RTLD_LOCAL);
    const txc_rm_switch_t *(*entry) (void) = NULL;
    if (self->handle)
        *(void **) &entry = dlsym (self->handle, "txc_rm_switch");

    int rc = TXC_OK;
    if (!entry)
        rc = error_set (error, TXC_ECONFIG, "cannot load the plugin: %.200s", dlerror());
    else
        rc = s_check (self->plugin = entry(), path, name, error);

    free (path);
    if (rc != TXC_OK)
        module_unload (self);
    return rc;
}

void module_unload (module_t *self)
{
    if (self->handle)
        dlclose (self->handle);
    self->handle = NULL;
    self->plugin = NULL;
}
