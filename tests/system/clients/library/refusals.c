/* SPDX-License-Identifier: Apache-2.0 */
/*
 * refusals WAY N ACCOUNT [leak] - moves money from txc_client_new to txc_client_destroy, while the system
 * refuses the N-th request for a resource.
 *
 * Requests of all threads and of all libraries count, including libzmq and libpq.  The program prints which
 * request was refused, and the outcome.  It fails if the library leaks, or cannot be used afterwards.
 */
#include <dlfcn.h>
#include <errno.h>
#include <execinfo.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include "program.h"
#include "../../../lib/last.h"

enum { BLOCKS_MAX = 1024 };

void *__libc_malloc (size_t size), *__libc_calloc (size_t count, size_t size),
    *__libc_realloc (void *block, size_t size);
void __libc_free (void *block);

static atomic_int s_countdown; /* the request that finds 1 is refused */
static atomic_bool s_counts;
static void *_Atomic s_blocks[BLOCKS_MAX]; /* that txcoord's libraries have allocated */

static char s_debit[80], s_credit[80];
static const txc_statement_t s_statements[] = {{.rm = "bank_pg", .sql = s_debit},
                                               {.rm = "bank_my", .sql = s_credit}};

#define CALLER         __builtin_return_address (0)
#define REFUSES(cause) s_refuses (__func__, CALLER, cause)
#define REAL(function) ((__typeof__ (function) *) dlsym (RTLD_NEXT, #function))

static const char *s_library (void *caller)
{
    Dl_info info;
    return dladdr (caller, &info) ? basename (info.dli_fname) : "?";
}

static bool s_refuses (const char *function, void *caller, int cause)
{
    if (!s_counts || s_countdown-- != 1)
        return false;
    void *frames[64];
    for (int i = 0, n = backtrace (frames, 64); i < n; i++)
        if (strstr (s_library (frames[i]), "libzmq")) /* also what libzmq asks of other libraries */
            caller = frames[i];
    fprintf (stderr, "refused %s %s\n", function, s_library (caller));
    errno = cause;
    return true;
}

static void s_replace (void *old, void *new)
{
    for (int i = 0; old != new &&i < BLOCKS_MAX; i++)
        if (s_blocks[i] == old && atomic_compare_exchange_strong (&s_blocks[i], &(void *){old}, new))
            return;
}

static void *s_note (void *block, void *caller)
{
    if (s_counts && strstr (s_library (caller), "libtxcoord"))
        s_replace (NULL, block);
    return block;
}

void *malloc (size_t size)
{
    return REFUSES (ENOMEM) ? NULL : s_note (__libc_malloc (size), CALLER);
}

void *calloc (size_t count, size_t size)
{
    return REFUSES (ENOMEM) ? NULL : s_note (__libc_calloc (count, size), CALLER);
}

void *realloc (void *block, size_t size)
{
    if (REFUSES (ENOMEM))
        return NULL;
    s_replace (block, NULL);
    return s_note (__libc_realloc (block, size), CALLER);
}

char *strdup (const char *text)
{
    return REFUSES (ENOMEM) ? NULL : strcpy (s_note (__libc_malloc (strlen (text) + 1), CALLER), text);
}

void free (void *block)
{
    s_replace (block, NULL);
    __libc_free (block);
}

int eventfd (unsigned count, int flags)
{
    return REFUSES (EMFILE) ? -1 : REAL (eventfd) (count, flags);
}

int socket (int domain, int type, int protocol)
{
    return REFUSES (EMFILE) ? -1 : REAL (socket) (domain, type, protocol);
}

int epoll_create1 (int flags)
{
    return REFUSES (EMFILE) ? -1 : REAL (epoll_create1) (flags);
}

int epoll_ctl (int epoll, int op, int fd, struct epoll_event *event)
{
    return op == EPOLL_CTL_ADD && REFUSES (ENOMEM) ? -1 : REAL (epoll_ctl) (epoll, op, fd, event);
}

int getentropy (void *buffer, size_t size)
{
    return REFUSES (ENOSYS) ? -1 : REAL (getentropy) (buffer, size);
}

int pthread_create (pthread_t *thread, const pthread_attr_t *attributes, void *(*run) (void *), void *arg)
{
    return REFUSES (EAGAIN) ? EAGAIN : REAL (pthread_create) (thread, attributes, run, arg);
}

static int s_on_own_connections (void)
{
    if (s_await (txc_tx_enlist_pg (s_tx, "bank_pg", s_pg)) == TXC_OK &&
        s_await (txc_tx_enlist_mysql (s_tx, "bank_my", s_my)) == TXC_OK) {
        s_counts = false;
        MUST (s_pg_run (s_debit) && mysql_query (s_my, s_credit) == 0);
        s_counts = true;
    }
    return s_await (txc_tx_commit (s_tx));
}

/* Errors of statements are ignored on purpose: the commit must still be truthful. */
static int s_move (const char *way, txc_result_t *results[2])
{
    static char large[100000];
    txc_param_t param = txc_param_text (memset (large, 'x', sizeof large), sizeof large);
    bool is_exec = strcmp (way, "exec") == 0;
    s_tx = txc_tx_begin (s_client,
                         &(txc_tx_options_t){.nonblocking = !is_exec, .batch = strcmp (way, "batch") == 0});
    if (!s_tx)
        return txc_last_error().code;
    if (strcmp (way, "own") == 0)
        return s_on_own_connections();
    if (!is_exec)
        return s_await (commit_with (s_tx, 2, s_statements, results));
    txc_tx_exec (s_tx, "bank_pg", "SELECT $1", 1, &param, &results[0]);
    txc_result_destroy (&results[0]);
    txc_tx_exec_list (s_tx, 2, s_statements, results);
    return txc_tx_commit (s_tx);
}

int main (int argc, char **argv)
{
    alarm (120);
    backtrace (&(void *){NULL}, 1); /* the first call loads a library */
    sprintf (s_debit, "UPDATE acct SET bal = bal - 5 WHERE id = %d", atoi (argv[3]));
    sprintf (s_credit, "UPDATE acct SET bal = bal + 5 WHERE id = %d", atoi (argv[3]));
    if (strcmp (argv[1], "own") == 0) {
        s_connect();
        MUST (mysql_query (s_my, "SET session_track_schema = 0") == 0); /* libtxcoord(3) says why */
    }
    int n_fds = s_count ("/proc/self/fd"), n_threads = s_count ("/proc/self/task");
    txc_result_t *results[2] = {NULL};
    s_countdown = atoi (argv[2]);
    /* Only the way "exec" includes the start, which is the same for all. */
    s_counts = strcmp (argv[1], "exec") == 0;
    s_client = s_client_new();
    s_counts = true;
    int rc = s_client ? s_move (argv[1], results) : txc_last_error().code;
    fprintf (stderr, "outcome %s %s\n", txc_code_name (rc),
             (s_tx ? txc_tx_error (s_tx) : txc_last_error()).text);
    txc_tx_destroy (&s_tx);
    for (int i = 0; i < 2 && argc == 4; i++)
        txc_result_destroy (&results[i]);
    if (s_client && rc != TXC_OK) {
        s_tx = txc_tx_begin (s_client, NULL);
        MUST (commit_with (s_tx, 1, &(txc_statement_t){.rm = "bank_pg", .sql = "SELECT 1"}, NULL) == TXC_OK);
        txc_tx_destroy (&s_tx);
    }
    txc_client_destroy (&s_client);
    s_counts = false;
    MUST (s_count ("/proc/self/fd") <= n_fds);
    PQfinish (s_pg); /* The connection owns the library's copy of its last error. */
    for (int i = 0; i < BLOCKS_MAX; i++)
        MUST (s_blocks[i] == NULL);
    while (s_count ("/proc/self/task") > n_threads) /* a joined thread is listed a moment longer */
        poll (NULL, 0, 1);
    return 0;
}
