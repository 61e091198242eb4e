/* SPDX-License-Identifier: Apache-2.0 */
/* program.h - what the programs of these tests share.  The environment says where the bank is. */
#ifndef LIBRARY_PROGRAM_H
#define LIBRARY_PROGRAM_H

#include <dirent.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <txcoord/txc_control.h>
#include <txcoord/txc_mysql.h>
#include <txcoord/txc_pg.h>

#define DEBIT           "UPDATE acct SET bal = bal - 5 WHERE id = 1"
#define CREDIT          "UPDATE acct SET bal = bal + 5 WHERE id = 1"
#define MUST(condition) ((condition) ? (void) 0 : s_fail (#condition, __LINE__))

enum { LATE_MS = 600000 }; /* longer than the test waits for the program */

static const txc_statement_t s_transfer[] = {{.rm = "bank_pg", .sql = DEBIT, .rows = TXC_ROWS (1)},
                                             {.rm = "bank_my", .sql = CREDIT, .rows = TXC_ROWS (1)}};
static txc_client_t *s_client;
static txc_tx_t *s_tx;
static PGconn *s_pg;
static MYSQL *s_my;

static inline void s_fail (const char *condition, int line)
{
    fprintf (stderr, "line %d: %s (%s)\n", line, condition,
             (s_tx ? txc_tx_error (s_tx) : txc_last_error()).text);
    _exit (1);
}

static inline txc_client_t *s_client_new (void)
{
    return txc_client_new (getenv ("TXCOORD"),
                           &(txc_client_options_t){.connect_timeout_ms = 60000, .request_timeout_ms = 200});
}

static inline void s_connect (void)
{
    s_pg = PQconnectdb (getenv ("CONNINFO"));
    s_my = mysql_init (NULL);
    MUST (PQstatus (s_pg) == CONNECTION_OK);
    MUST (mysql_real_connect (s_my, NULL, "app", NULL, "bank", 0, getenv ("MY_SOCKET"), 0));
}

static inline bool s_pg_run (const char *sql)
{
    PGresult *result = PQexec (s_pg, sql);
    bool is_done = PQresultStatus (result) == PGRES_COMMAND_OK;
    PQclear (result);
    return is_done;
}

/* Runs the event loop until the call on s_tx, which has returned rc, has its result. */
static inline int s_await (int rc)
{
    while (rc == TXC_PENDING) {
        poll (&(struct pollfd){.fd = txc_client_fd (s_client), .events = POLLIN}, 1, -1);
        if (txc_client_ready (s_client))
            rc = txc_tx_poll (s_tx);
    }
    return rc;
}

/* Counts the entries of a directory, such as the descriptors or the threads of this process. */
static inline int s_count (const char *path)
{
    int n = 0;
    DIR *directory = opendir (path);
    while (readdir (directory))
        n++;
    closedir (directory);
    return n;
}

#endif
