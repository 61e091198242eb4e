/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txcoord-dev.c - `txcoord dev`: the command line, and the order of the steps.
 */
#include "config.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "os/system.h"
#include "cli/usage.h"
#include "txcoord-dev/dev.h"

static const char s_usage[] =
    "usage: txcoord dev [--directory DIR] [--tutorial] [--yes] [NAME=]URL...\n"
    "       txcoord dev --temporary [NAME=]URL...\n"
    "\n"
    "Runs a coordinator, an agent and the console for your databases, until you press Ctrl-C.\n"
    "\n"
    "  URL                   a database, with an account that may create accounts:\n"
    "                          postgresql://USER[:PASSWORD]@HOST[:PORT]/DATABASE   (or postgres://)\n"
    "                          mysql://USER[:PASSWORD]@HOST[:PORT]/DATABASE        (or mariadb://)\n"
    "                        later starts need no URLs, because the directory remembers the databases\n"
    "  NAME                  what programs call this database [DATABASE]\n"
    "  -d, --directory DIR   where the log and all other state are kept [.txcoord]\n"
    "  -a, --accept CHECK,...\n"
    "                        allow these unsafe settings, such as fsync [$TXCOORD_DEV_ACCEPT]\n"
    "  -t, --tutorial        also create the table acct, and say how to run the examples\n"
    "  -y, --yes             set new databases up without asking\n"
    "  -T, --temporary       for tests: stop at the end of the input, and leave nothing behind\n"
    "  -h, --help            print this text\n"
    "  -V, --version         print the version\n"
    "\n"
    "Example:\n"
    "  txcoord dev postgresql://postgres@127.0.0.1/shop mysql://root@127.0.0.1/billing\n";

static instance_t s_instance;

static void s_read_command_line (instance_t *self, int argc, char **argv)
{
    static const struct option options[] = {{"directory", required_argument, NULL, 'd'},
                                            {"accept", required_argument, NULL, 'a'},
                                            {"tutorial", no_argument, NULL, 't'},
                                            {"temporary", no_argument, NULL, 'T'},
                                            {"yes", no_argument, NULL, 'y'},
                                            {"help", no_argument, NULL, 'h'},
                                            {"version", no_argument, NULL, 'V'},
                                            {0}};

    for (int option; (option = usage_next_option ("txcoord dev", argc, argv, "d:a:tTyhV", options)) >= 0;) {
        if (option == 'd')
            self->shown = optarg;
        else if (option == 'a' && self->accepted)
            dev_fail (DEV_USAGE, "give --accept once, with commas between the names");
        else if (option == 'a')
            self->accepted = optarg;
        else if (option == 't')
            self->tutorial = true;
        else if (option == 'T')
            self->is_temporary = true;
        else if (option == 'y')
            self->yes = true;
        else if (option == 'h' || option == 'V') {
            fputs (option == 'h' ? s_usage : "txcoord dev " PACKAGE_VERSION "\n", stdout);
            exit (EXIT_SUCCESS);
        } else
            exit (DEV_USAGE);
    }

    /* The helpers of test frameworks pass no options on. */
    if (!self->accepted)
        self->accepted = getenv ("TXCOORD_DEV_ACCEPT");

    if (self->is_temporary && (self->shown || self->tutorial))
        dev_fail (DEV_USAGE, "--temporary leaves nothing behind, so leave out --directory and --tutorial");
    if (self->is_temporary && optind == argc)
        dev_fail (DEV_USAGE, "--temporary needs the URL of each database");
    if (!self->shown)
        self->shown = ".txcoord";
    if (!*self->shown || strstr (self->shown, "://"))
        dev_fail (DEV_USAGE, "--directory needs the name of a directory");

    for (int i = optind; i < argc; i++) {
        databases_add (self, argv[i]);
        explicit_bzero (argv[i], strlen (argv[i])); /* every user can read a command line with ps */
    }
}

static void s_explain_leftovers (const instance_t *self)
{
    dev_say ("the log of the decisions stays in %s. To finish its transactions, run for a moment:\n"
             "  txcoord dev --directory %s\n"
             "and then for each database named above:\n"
             "  txctl setup --remove --force URL",
             self->shown, text_for_shell (self->shown));
}

/* This cannot be a handler of atexit, because the drivers' own handlers would run before it. */
static int s_clean_up (int status)
{
    instance_t *self = &s_instance;
    children_stop();
    if (!self->endpoint) /* the directory is not open */
        return status;
    if (self->is_temporary && !databases_remove (self)) {
        s_explain_leftovers (self);
        return DEV_FAILED;
    }

    if (directory_is_deleted (self)) /* A daemon can notice the deletion first, and die of it. */
        dev_say ("stopped, because %s was deleted with the log of the decisions", self->shown);
    else
        directory_close (self);
    return status;
}

/* The cleanup must go on after the tests were interrupted or killed together with their process group. */
static void s_outlive_tests (void)
{
    signal (SIGPIPE, SIG_IGN);
    if (!isatty (STDIN_FILENO))
        setsid();
}

/* The tests hold the other end of the standard input.  So it ends with them, also if they are killed. */
[[noreturn]] static void s_serve_tests (instance_t *self)
{
    welcome_print_variables (self);
    children_await_end_of_input();
    databases_await_branches (self);
    dev_exit (EXIT_SUCCESS);
}

int main (int argc, char **argv)
{
    instance_t *self = &s_instance;
    dev_set_cleanup (s_clean_up);
    standard_files_reserve();
    umask (077); /* the sockets need no keys, and some files have passwords */
    setvbuf (stdout, NULL, _IOLBF, 0);
    s_read_command_line (self, argc, argv);
    if (self->n_databases == 0 && access (text_of ("%s/databases", self->shown), F_OK) != 0) {
        welcome_without_databases();
        dev_exit (DEV_USAGE);
    }

    if (self->is_temporary)
        s_outlive_tests();
    daemons_find (self);
    directory_open (self);
    databases_prepare (self);
    if (self->n_databases == 0) {
        welcome_without_databases();
        dev_exit (DEV_USAGE);
    }

    directory_configure (self);
    daemons_start (self);
    if (self->is_temporary)
        s_serve_tests (self);

    bool is_healthy = daemons_examine (self);
    children_read_logs (false); /* the checks have just reported what is still wrong */
    welcome_print (self, is_healthy);

    while (!directory_is_deleted (self)) {
        children_watch();
        children_read_logs (true);
    }
    dev_exit (DEV_FAILED);
}
