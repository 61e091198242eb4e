/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_setup.c - txctl setup URL: prepares a database for its agent. */
#include "config.h"

#include <string.h>

#include "cli/terminal.h"
#include "txctl/ctl.h"

ctl_status_t ctl_setup_database (setup_options_t *setup)
{
    setup->notes = stderr;
    errinfo_t error;
    setup_result_t result;
    int rc = setup_run (setup, &result, &error);

    /* If the server refuses the administrator, the setup runs once more with a password from the terminal. */
    char *password = rc == TXC_EPERM ? tool_ask_password ("The administrator's password: ") : NULL;
    if (password) {
        setup->database.password = password;
        rc = setup_run (setup, &result, &error);
        explicit_bzero (password, strlen (password));
    }

    if (rc == TXC_OK)
        return result.n_tasks > 0 ? CTL_FOUND : CTL_OK;

    ctl_refuse ("%s", error.text);
    bool is_in_use = rc == TXC_ENOTREADY || rc == TXC_ELOCKED;
    return rc == TXC_ERM || is_in_use ? CTL_REFUSED : CTL_USAGE;
}

void ctl_setup_note_jobs (void)
{
    fputs ("Note: migrations (Alembic, Flyway), cleaners, online schema changes and restores need care with "
           "txcoord: see doc/operations/databases.md\n",
           stderr);
}

static bool s_choose_script (const char *name, txc_rm_setup_t *request)
{
    if (strcmp (name, "schema") == 0)
        request->script = TXC_RM_SCRIPT_SCHEMA;
    else if (strcmp (name, "roles") == 0)
        request->script = TXC_RM_SCRIPT_ROLES;
    else
        return ctl_refuse ("--script takes schema or roles. Run the schema first, and then the roles");

    request->dry_run = true;
    return true;
}

ctl_status_t ctl_setup (const ctl_options_t *options)
{
    setup_options_t setup = options->setup;
    setup.database.url = options->words[0];
    setup.database.force = options->force;
    if (options->script && !s_choose_script (options->script, &setup.database))
        return CTL_USAGE;
    if (options->grants && (options->script || setup.database.remove))
        return ctl_fail (CTL_USAGE, "--grant does not go with --script or --remove");
    setup.database.grants_tables = options->grants && strcmp (options->grants, "1") == 0;
    if (options->grants && !setup.database.grants_tables && strcmp (options->grants, "0") != 0)
        setup.database.tables = options->grants;
    setup.rm = options->rm;
    setup.accepted = options->accept;
    setup.out = stdout;

    ctl_status_t status = ctl_setup_database (&setup);
    if ((status == CTL_OK || status == CTL_FOUND) && !setup.database.remove)
        ctl_setup_note_jobs();
    return status;
}
