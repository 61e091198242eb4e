/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ctl_apply.c - txctl plan DIRECTORY and txctl apply DIRECTORY.  apply/layout.h explains the parts.
 *
 * Both commands first find out which revision the daemons have: the latest one, the last verified one, or
 * neither. Then they plan from there.  Only apply writes the result.
 */
#include "config.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/quote.h"
#include "txctl/apply/render.h"
#include "txctl/apply/steps.h"
#include "txctl/apply/store.h"

/* Asks whether all daemons have the revision of this layout.  Only pods can reach the daemons of Kubernetes.
 */
static ctl_verification_t s_ask_daemons (store_t *store, const ctl_options_t *given, const layout_t *layout,
                                         uint32_t wait_ms)
{
    if (layout->is_kubernetes)
        return (ctl_verification_t){
            .problems = "  txctl cannot reach the pods from here, so the last step must tell it.\n"};

    ctl_options_t options = *given;
    options.endpoints = store_use_operator (store, layout);
    if (!options.endpoints)
        return (ctl_verification_t){.problems = "  The operator's files are incomplete.\n"};

    region_t *region = &store->description.region;
    ctl_verification_t found = ctl_verify_wait (&options, render_keyring (*layout, region), wait_ms, region);
    free (options.endpoints);
    return found;
}

/* Takes the operator's word that all daemons have the revision with this digest. */
static bool s_believe (store_t *store, const char *text, ctl_verification_t *found)
{
    uint64_t digest;
    if (!ctl_verify_digest (text, &digest))
        return false;
    if (digest == store->layout.keyring)
        return true;

    const layout_t *verified = store->installed.verified;
    if (!verified || digest != verified->keyring)
        return ctl_refuse (
            "--verified names another revision than the latest one or the last verified one: run txctl apply "
            "without it, and take its steps");
    store->installed.is_untouched = true;
    found->problems = "  All daemons still have the last verified revision.\n";
    return true;
}

/* Finds out what keeps the daemons from having the latest revision, and whether they all still have the last
 * verified one.  A new change, such as a revocation, must not wait for a machine that is down, so they are
 * asked only once.  False: stderr has the reason. */
static bool s_ask_what_is_installed (store_t *store, const ctl_options_t *options, ctl_verification_t *found)
{
    const layout_t *layout = &store->layout, *verified = store->installed.verified;
    *found = (ctl_verification_t){.problems = ""};
    if (options->verified)
        return s_believe (store, options->verified, found);
    if (layout->revision == 0 || (layout->is_verified && layout->is_kubernetes))
        return true;

    *found = s_ask_daemons (store, options, layout, 0);
    if (*found->problems && !layout->is_verified && verified)
        store->installed.is_untouched = !*s_ask_daemons (store, options, verified, 0).problems;
    return true;
}

/* Does the same, but keeps a revision from being verified if the operator is taking it back. */
static bool s_find_installed (store_t *store, const ctl_options_t *options, ctl_verification_t *found)
{
    if (!s_ask_what_is_installed (store, options, found))
        return false;
    if (!*found->problems && plan_takes_back (&store->layout, store->installed, &store->description.wanted))
        found->problems = "  All daemons have it, but " DESCRIPTION_FILE " has changed again.\n";
    return true;
}

/* True if the layout has returned to the revision that all daemons still have. */
static bool s_is_taken_back (const store_t *store)
{
    return store->installed.is_untouched && store->layout.keyring == store->installed.verified->keyring;
}

/* Reports on a revision that was verified and has the whole description.  Daemons can have changed since. */
static ctl_status_t s_report_verified (store_t *store, ctl_verification_t found)
{
    printf ("Revision %" PRIu64 " was verified, and has all of " DESCRIPTION_FILE ".",
            store->layout.revision);
    if (found.has_other_files) {
        printf (" But a daemon has other files now:\n%s", found.problems);
        steps_print (&store->description, &store->layout, store->installed.verified, store->files.directory);
        return CTL_FOUND;
    }

    if (store->has_refused_login) {
        puts (" But a login is refused: see the warning above.");
        return CTL_FOUND;
    }

    puts (" Nothing is left to do.");
    if (*found.problems)
        printf ("The cluster has problems that no installation solves. See txctl status and the logs:\n%s",
                found.problems);
    return CTL_OK;
}

/* --- txctl plan ---------------------------------------------------------------------------------- */

static bool s_has_tables_to_grant (store_t *store)
{
    DATABASES_EACH (&store->layout, database)
        if (database_tables_to_grant (database, &store->description.region))
            return true;
    return false;
}

static ctl_status_t s_plan (store_t *store, const ctl_options_t *options)
{
    const layout_t *layout = &store->layout;
    ctl_verification_t found;
    if (!s_find_installed (store, options, &found))
        return CTL_USAGE;

    bool is_open = layout->revision > 0 && !layout->is_verified;
    if (is_open && *found.problems)
        printf ("Revision %" PRIu64 " is not verified:\n%s", layout->revision, found.problems);
    else if (is_open) {
        printf ("Revision %" PRIu64 " is installed everywhere. txctl apply will finish it.\n",
                layout->revision);
        store_note_verified (store);
    }

    steps_print_difference (&store->description, store->installed.verified);
    ctl_status_t status = store_preview (store, options);
    if (status != CTL_OK)
        return status;

    bool is_installed = layout->is_verified && !is_open;
    if (is_installed && (found.has_other_files || store->has_refused_login || !s_has_tables_to_grant (store)))
        return s_report_verified (store, found);
    if (!is_installed && s_is_taken_back (store))
        puts ("No daemon has that revision, so txctl apply will take it back.");
    else if (!is_installed)
        steps_print_changes (&store->description, layout, store->installed.verified);
    printf ("This is only a plan: nothing was changed. To go on, run txctl apply %s\n",
            QUOTE (SHELL, store->files.directory));
    return CTL_OK;
}

ctl_status_t ctl_plan (const ctl_options_t *options)
{
    store_t store;
    ctl_status_t status = store_open (&store, options->words[0]) ? s_plan (&store, options) : CTL_USAGE;
    store_close (&store);
    return status;
}

/* --- txctl apply --------------------------------------------------------------------------------- */

/* If a database refuses its new passwords, the revision stays unverified.  The other changes go on, because a
 * revocation must not need the database's administrator. */
static ctl_status_t s_advance (store_t *store, const ctl_options_t *options, bool is_verified)
{
    uint64_t revision = store->layout.revision;
    ctl_status_t verification = is_verified ? store_set_passwords (store, options) : CTL_OK;
    if (is_verified && verification == CTL_OK)
        store_note_verified (store);

    ctl_status_t status = store_advance (store, options);
    return status == CTL_OK && store->layout.revision == revision ? verification : status;
}

static ctl_status_t s_apply (store_t *store, const ctl_options_t *options)
{
    const layout_t *layout = &store->layout;
    ctl_verification_t found;
    if (!s_find_installed (store, options, &found))
        return CTL_USAGE;

    uint64_t revision = layout->revision;
    bool is_open = revision > 0 && !layout->is_verified;
    ctl_status_t status = s_advance (store, options, is_open && !*found.problems);
    if (status == CTL_OK && s_is_taken_back (store)) {
        printf ("No daemon has revision %" PRIu64 ", and it is taken back. Do not take its steps.\n"
                "If you have begun them, give the programs their files from %s again, and repeat the\n"
                "installation on a machine where it was interrupted.\n",
                revision, store->files.directory);
        found = (ctl_verification_t){.problems = ""};
        revision = layout->revision;
        status = s_advance (store, options, true);
    }

    /* The command waits for the daemons only if it has nothing else to do. */
    bool is_awaited = is_open && *found.problems && layout->revision == revision;
    if (status == CTL_OK && is_awaited && !options->verified) {
        found = s_ask_daemons (store, options, layout, ctl_verify_wait_ms (options));
        status = s_advance (store, options, !*found.problems);
    }
    if (status != CTL_OK)
        return status;
    if (layout->is_verified)
        return s_report_verified (store, found);

    if (*found.problems && layout->revision == revision)
        printf ("Revision %" PRIu64 " (digest %016" PRIx64 ") is not verified:\n%s", revision,
                layout->keyring, found.problems);
    else if (is_open && *found.problems)
        printf ("The new revision takes the place of revision %" PRIu64 ", which was not verified.\n",
                revision);
    else if (is_open)
        printf ("Revision %" PRIu64 " is installed everywhere. The description needs a further one.\n",
                revision);

    steps_print_difference (&store->description, store->installed.verified);
    if (store->has_tasks)
        puts ("First do what the lines with \"To do\" say.");
    if (store->has_refused_login)
        puts ("First see to the login that is refused, in the warning above.");
    steps_print (&store->description, layout, store->installed.verified, store->files.directory);

    bool needs_attention = store->has_tasks || store->has_refused_login || layout->revision == revision;
    return needs_attention ? CTL_FOUND : CTL_OK;
}

ctl_status_t ctl_apply (const ctl_options_t *options)
{
    store_t store;
    ctl_status_t status = store_open (&store, options->words[0]) ? s_apply (&store, options) : CTL_USAGE;
    store_close (&store);
    return status;
}
