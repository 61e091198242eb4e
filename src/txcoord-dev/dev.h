/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dev.h - what the files of `txcoord dev` share.
 *
 * The program prepares the databases (databases.c), writes ordinary configuration files into its
 * directory (directory.c), and runs the ordinary daemons (daemons.c) as its children (children.c).
 *
 * A failure ends the program through dev_fail.  No caller has to clean up, because the kernel kills
 * the children when their parent ends, and the daemons recover from a kill.
 */
#ifndef TXCOORD_DEV_DEV_H
#define TXCOORD_DEV_DEV_H

#include <jansson.h>
#include <stdio.h>
#include <sys/types.h>

#include "base/bounds.h"
#include "net/keyring.h"

#define AGENT_NAME "dev"

enum { DEV_FAILED = 1, DEV_USAGE = 2 };

typedef struct database {
    const char *name;     /* of the resource manager */
    const char *plugin;   /* "pgsql" or "mysql" */
    const char *driver;   /* SQLAlchemy's scheme, such as "postgresql+psycopg2" */
    const char *url;      /* of the administrator; NULL: only an earlier start has named this database */
    const char *password; /* that the user has typed, or NULL */
    json_t *settings;     /* the plugin's keys in txagent.cfg */
    bool needs_consent;   /* the user has not yet agreed to changes in this database */
    bool is_changed;      /* this process has begun to set the database up */

    /* The agent's logins, by TXC_RM_WORK and TXC_RM_RECOVERY.  Each database has its own, because one
     * administrator may be unable to change the accounts that another one has created on the same server. */
    const char *accounts[2], *passwords[2];
} database_t;

typedef struct instance {
    bool yes, tutorial;
    bool is_temporary;     /* the directory and the setup of the databases end with this process */
    const char *accepted;  /* a list of base/accept.h */
    const char *shown;     /* the directory as the user wrote it */
    const char *directory; /* absolute */
    int directory_fd;      /* holds the lock against a second instance */
    int daemons_fd;        /* holds the lock that lasts until the last daemon has ended */
    const char *endpoint, *agent_endpoint;
    const char *ready_socket; /* the path where a daemon reports that it has started */
    const char *plugins;      /* their directories in a build tree; NULL: the default */
    key_pair_t key;           /* for HTTP */
    unsigned port;            /* of txgate; 0: it is not installed */
    const char *console;      /* the link that logs in to txgate's console; NULL: there is none */
    database_t databases[RMS_MAX];
    size_t n_databases;
} instance_t;

/* --- text.c --- */

/* Prints "txcoord dev: ..." on stderr. */
void dev_say (const char *format, ...) __attribute__ ((format (printf, 1, 2)));

/* Sets the function that dev_exit calls.  That function gets the exit status, and returns the one to use. */
typedef int (dev_cleanup_fn) (int status);
void dev_set_cleanup (dev_cleanup_fn *cleanup);

/* Stops the children, cleans up, and ends the program. */
[[noreturn]] void dev_exit (int status);

/* Calls dev_say and dev_exit. */
void dev_fail (int status, const char *format, ...) __attribute__ ((noreturn, format (printf, 2, 3)));

/* Takes over an allocated text, or NULL, and returns it.  It stays valid until the program ends. */
char *text_keep (char *text);

/* Returns a formatted text that is valid until the program ends.  Do not call it in an endless loop. */
char *text_of (const char *format, ...) __attribute__ ((format (printf, 1, 2)));

/* Return the text in percent-encoding, as one word of a shell, as a part of a line on a terminal, or as a
 * string of Python.  The results are valid as long as text_of's. */
const char *text_for_url (const char *text);
const char *text_for_shell (const char *text);
const char *text_for_terminal (const char *text);
const char *text_for_python (const char *text);

/* --- directory.c --- */

/* Creates or opens the directory, locks it, and fills in the endpoints and the key. */
void directory_open (instance_t *self);

/* Fills in the logins of a database that has a name.  The first call for this name makes them. */
void directory_load_logins (const instance_t *self, database_t *database);

/* Returns the absolute path of a file in the directory. */
const char *directory_path (const instance_t *self, const char *name);

/* Replaces a file of the directory durably, and in one step. */
void directory_write (const instance_t *self, const char *name, const char *text);

/* Writes the configuration files, the keyring, and the file with the endpoint. */
void directory_configure (const instance_t *self);

/* Deletes the console's token and its links.  Returns the path at which txgate is to write a new token. */
const char *directory_forget_console (const instance_t *self);

/* Makes the link from the port and from txgate's token, and keeps it in the directory. */
void directory_keep_console (instance_t *self);

bool directory_is_deleted (const instance_t *self);

/* Removes the sockets, their directory if that lies elsewhere, and the directory of a temporary instance.
 * The daemons must have ended. */
void directory_close (const instance_t *self);

/* --- databases.c --- */

/* Adds the database of an argument [NAME=]URL, without connecting to it. */
void databases_add (instance_t *self, const char *argument);

/* Sets the databases up, with the user's consent, and adds those of earlier starts. */
void databases_prepare (instance_t *self);

/* Waits until the databases have no branch, but not for ever.  The daemons must still run. */
void databases_await_branches (instance_t *self);

/* Undoes the setup.  The daemons must have ended.  False: something remains, and the user was told. */
bool databases_remove (instance_t *self);

/* Returns the database's kind and address, without a password: "PostgreSQL, shop at 127.0.0.1:5433". */
const char *database_describe (const database_t *database);

/* --- children.c --- */

/* Takes over the signals that stop the program.  To be called before any thread exists. */
void children_begin (int lock_fd, const char *ready_socket);

/* Starts a daemon whose messages go to this file, and waits until it is ready.  False: it has ended
 * instead. */
bool children_start (const char *name, const char *log, const char *const *argv);

/* Prints the messages of the daemon that children_start could not start, and fails. */
[[noreturn]] void children_fail_start (void);

/* Runs a program to its end, and returns its output as JSON, which the caller releases; or NULL. */
json_t *children_ask (const char *const *argv);

/* Waits for a moment.  Ends the program if a signal asks for that, or if a daemon has ended. */
void children_watch (void);

/* Waits for the end of the standard input, or for a signal that asks the program to stop.  Ends the program
 * if a daemon has ended. */
void children_await_end_of_input (void);

/* Prints what the daemons have logged since the last call, or only skips it: warnings, errors, and changes of
 * the number of databases in service. */
void children_read_logs (bool prints);

/* Stops the daemons, and waits until they have ended. */
void children_stop (void);

/* --- daemons.c --- */

/* Fails if a necessary program is missing. */
void daemons_find (instance_t *self);

/* Starts the daemons, and waits until they serve the databases. */
void daemons_start (instance_t *self);

/* Prints the checks of txctl doctor that did not pass.  False if one has failed, and is not only a
 * warning. */
bool daemons_examine (const instance_t *self);

/* --- welcome.c --- */

/* Says how to reach the daemons, with an example. */
void welcome_print (const instance_t *self, bool is_healthy);

/* Prints the same for a program to read: lines NAME=VALUE, of which TXCOORD is the last. */
void welcome_print_variables (const instance_t *self);

/* Says how to get databases. */
void welcome_without_databases (void);

#endif
