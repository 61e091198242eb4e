/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_apply.c - txctl apply DIRECTORY.  apply/layout.h explains the parts. */
#include "config.h"

#include <inttypes.h>
#include <stdlib.h>

#include "txctl/apply/steps.h"
#include "txctl/apply/store.h"

/* Returns what keeps the revision from being verified, or "".  Only pods can reach the daemons of
 * Kubernetes. */
static const char *s_ask_daemons (store_t *store, uint32_t wait_ms)
{
    if (store->layout.is_kubernetes)
        return "txctl cannot reach the pods from here, so the last step below must tell it.\n";
    char *endpoints = store_use_operator (store);
    if (!endpoints)
        return "The operator's files are incomplete.\n";

    const char *keyring = files_path (&store->files, ".", "keyring");
    const char *problems =
        ctl_verify_wait (endpoints, keyring, store->layout.keyring, wait_ms, &store->description.region);
    free (endpoints);
    return problems;
}

/* If a database refuses its new passwords, the revision stays unverified.  The other changes go on, because a
 * revocation must not need the database's administrator. */
static ctl_status_t s_advance (store_t *store, const ctl_options_t *options, bool is_verified)
{
    uint64_t revision = store->layout.revision;
    ctl_status_t verification = is_verified ? store_verified (store, options) : CTL_OK;
    ctl_status_t status = store_advance (store, options);
    return status == CTL_OK && store->layout.revision == revision ? verification : status;
}

static bool s_check_verified (const store_t *store, const char *text)
{
    uint64_t digest;
    if (!ctl_verify_digest (text, &digest))
        return false;
    if (digest != store->layout.keyring)
        return ctl_refuse ("--verified names another revision than the latest one: run txctl apply without "
                           "it, and take its steps");
    return true;
}

static ctl_status_t s_apply (store_t *store, const ctl_options_t *options)
{
    const layout_t *layout = &store->layout;
    if (options->verified && !s_check_verified (store, options->verified))
        return CTL_USAGE;

    /* A new change, such as a revocation, must not wait for a machine that is down.  So the daemons are first
     * asked only once.  The command waits for them only if it has nothing else to do. */
    uint64_t revision = layout->revision;
    bool is_open = revision > 0 && !layout->is_verified;
    const char *problems = is_open && !options->verified ? s_ask_daemons (store, 0) : "";
    ctl_status_t status = s_advance (store, options, is_open && !*problems);
    if (status == CTL_OK && *problems && layout->revision == revision) {
        problems = s_ask_daemons (store, ctl_verify_wait_ms (options));
        status = s_advance (store, options, !*problems);
    }
    if (status != CTL_OK)
        return status;

    if (layout->is_verified) {
        printf ("Revision %" PRIu64 " was verified, and has all of " DESCRIPTION_FILE
                ". Nothing is left to do.\n",
                revision);
        return CTL_OK;
    }

    if (*problems && layout->revision == revision)
        printf ("Revision %" PRIu64 " (digest %016" PRIx64 ") is not verified:\n%s", revision,
                layout->keyring, problems);
    else if (*problems)
        printf ("The new revision takes the place of revision %" PRIu64 ", which was not verified.\n",
                revision);
    else if (is_open)
        printf ("Revision %" PRIu64 " is installed everywhere. The description needs a further one.\n",
                revision);

    if (store->has_tasks)
        puts ("First do what the lines with \"To do\" say.");
    steps_print (&store->description, layout, store->files.directory);
    return store->has_tasks || layout->revision == revision ? CTL_FOUND : CTL_OK;
}

ctl_status_t ctl_apply (const ctl_options_t *options, int n, char **words)
{
    (void) n;
    store_t store;
    ctl_status_t status = store_open (&store, words[0]) ? s_apply (&store, options) : CTL_USAGE;
    store_close (&store);
    return status;
}
