/* SPDX-License-Identifier: Apache-2.0 */
/* host CASE - does to the library what a program may do to its threads, signals, descriptors and locale. */
#include <errno.h>
#include <fcntl.h>
#include <locale.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <sys/wait.h>

#include <tx.h>

#include "program.h"

static const txc_statement_t s_reads[] = {{.rm = "bank_pg", .sql = "SELECT 1"},
                                          {.rm = "bank_my", .sql = "SELECT 1"}};

static int s_read (txc_tx_t *tx, void *unused)
{
    (void) unused;
    return txc_tx_exec_at_commit (tx, 2, s_reads);
}

static txc_tx_t *_Atomic s_watched;
static atomic_bool s_is_canceled;

static void s_on_signal (int number)
{
    (void) number;
    if (txc_tx_cancel (s_watched) == TXC_OK)
        s_is_canceled = true;
}

/* The handler often runs while its own thread has the library's lock. */
static void s_cancel_in_handler (void)
{
    sigaction (SIGALRM, &(struct sigaction){.sa_handler = s_on_signal, .sa_flags = SA_RESTART}, NULL);
    setitimer (ITIMER_REAL, &(struct itimerval){{0, 200}, {0, 200}}, NULL);
    for (int i = 0; i < 30000; i++) {
        s_is_canceled = false;
        s_watched = s_tx = txc_tx_begin (s_client, NULL);
        MUST (txc_tx_commit (s_tx) == TXC_OK ? !s_is_canceled : s_is_canceled);
        s_watched = NULL;
        txc_tx_destroy (&s_tx);
    }
    setitimer (ITIMER_REAL, &(struct itimerval){{0, 100000}, {0, 100000}}, NULL);
    s_watched = s_tx = txc_tx_begin (s_client, NULL);
    MUST (txc_tx_exec (s_tx, "bank_pg", "SELECT pg_sleep(600)", 0, NULL, NULL) == TXC_ECANCELED);
    s_watched = NULL;
    txc_tx_destroy (&s_tx);
}

/* The request is pending at each cancellation point inside the library. */
static void *s_work_while_canceled (void *is_through)
{
    pthread_cancel (pthread_self());
    txc_client_t *own = s_client_new();
    txc_tx_t *tx = txc_tx_begin (s_client, NULL);
    bool ok = txc_tx_enlist_pg (tx, "bank_pg", s_pg) == TXC_OK &&
              txc_tx_enlist_mysql (tx, "bank_my", s_my) == TXC_OK;
    ok = ok && txc_tx_cancel (tx) == TXC_OK && txc_tx_rollback (tx) == TXC_OK;
    txc_tx_destroy (&tx);
    ok = ok && txc_run (own, NULL, s_read, NULL) == TXC_OK;
    txc_client_destroy (&own);
    *(bool *) is_through = ok && tx_open() == TX_OK && tx_begin() == TX_OK;
    pthread_testcancel();
    return NULL;
}

static void s_canceled_thread (void)
{
    pthread_t thread;
    void *result;
    bool is_through = false;
    s_connect();
    pthread_create (&thread, NULL, s_work_while_canceled, &is_through);
    pthread_join (thread, &result);
    MUST (is_through && result == PTHREAD_CANCELED);
}

static void *s_run_reads (void *unused)
{
    MUST (txc_run (s_client, NULL, s_read, NULL) == TXC_OK);
    return unused;
}

static void s_small_stack (void)
{
    pthread_t thread;
    pthread_attr_t attributes;
    pthread_attr_init (&attributes);
    pthread_attr_setstacksize (&attributes, 128 << 10);
    MUST (pthread_create (&thread, &attributes, s_run_reads, NULL) == 0);
    pthread_join (thread, NULL);
}

static void s_few_descriptors (void)
{
    int fds[256], n = 0;
    setrlimit (RLIMIT_NOFILE, &(struct rlimit){256, 256});
    while ((fds[n] = dup (0)) >= 0)
        n++;
    txc_tx_options_t brief = {.timeout_ms = 100, .grace_ms = 100, .tries = 1};
    for (int i = 0; i < 100 && !strstr (txc_last_error().text, "many open files"); i++)
        MUST (txc_run (s_client, &brief, s_read, NULL) != TXC_OK);
    MUST (strstr (txc_last_error().text, "many open files"));
    txc_client_t *other;
    while (!(other = s_client_new())) {
        MUST (strstr (txc_last_error().text, strerror (EMFILE)));
        close (fds[--n]);
    }
    txc_client_destroy (&other);
    while (n > 0)
        close (fds[--n]);
}

static void s_close_on_exec (void)
{
    s_run_reads (NULL);
    for (int fd = 3; fd < 256; fd++)
        MUST (fcntl (fd, F_GETFD) != 0);
}

static void s_no_handlers (void)
{
    s_run_reads (NULL);
    sigset_t blocked;
    pthread_sigmask (SIG_BLOCK, NULL, &blocked);
    for (int number = 1; number <= SIGSYS; number++) {
        struct sigaction action;
        sigaction (number, NULL, &action);
        MUST (action.sa_handler == SIG_DFL || action.sa_handler == SIG_IGN);
    }
    MUST (!sigismember (&blocked, SIGUSR1));
    /* The signal would end the process if a thread of the library took it. */
    sigaddset (&blocked, SIGUSR1);
    pthread_sigmask (SIG_BLOCK, &blocked, NULL);
    kill (getpid(), SIGUSR1);
}

static void s_fork_while_pending (void)
{
    txc_tx_options_t options = {.nonblocking = 1};
    s_tx = txc_tx_begin (s_client, &options);
    int rc = s_read (s_tx, NULL), status;
    if (fork() == 0) {
        MUST (txc_tx_poll (s_tx) == TXC_EFORKED && !txc_client_ready (s_client));
        txc_tx_destroy (&s_tx);
        s_tx = txc_tx_begin (s_client, &options);
        exit (s_await (s_read (s_tx, NULL))); /* without txc_client_destroy */
    }
    MUST (wait (&status) > 0 && status == 0 && s_await (rc) == TXC_OK);
    txc_tx_destroy (&s_tx);
}

static void s_no_thread_keys (void)
{
    for (pthread_key_t key; pthread_key_create (&key, NULL) == 0;)
        continue;
    MUST (tx_open() == TX_FAIL);
}

static void s_typed_values (void)
{
    MUST (setlocale (LC_NUMERIC, "de_DE") && *localeconv()->decimal_point == ',');
    const char *sqls[] = {"SELECT -7, $1, 1 < 2, NULL, 9223372036854775808, $2",
                          "SELECT -7, ?, 1 < 2, NULL, 9223372036854775808, ?"};
    txc_param_t params[] = {txc_param_double (1.5), txc_param_text ("12", 0)};
    s_tx = txc_tx_begin (s_client, NULL);
    for (int i = 0; i < 2; i++) {
        txc_result_t *result;
        int64_t whole;
        double real;
        int truth;
        MUST (txc_tx_exec (s_tx, s_reads[i].rm, sqls[i], 2, params, &result) == TXC_OK);
        const int codes[] = {TXC_OK,    TXC_ETYPE, i ? TXC_OK : TXC_ETYPE, TXC_ENULL, TXC_ETYPE,
                             TXC_ETYPE, TXC_EINVAL};
        for (int column = 6; column >= 0; column--)
            MUST (txc_result_int (result, 0, column, &whole) == codes[column]);
        MUST (whole == -7 && txc_result_double (result, 0, 1, &real) == TXC_OK && real == 1.5);
        MUST (txc_result_bool (result, 0, 2, &truth) == TXC_OK && truth == 1);
        MUST (txc_result_bool (result, 0, 0, &truth) == TXC_ETYPE);
        txc_result_destroy (&result);
    }
    txc_tx_destroy (&s_tx);
}

int main (int argc, char **argv)
{
    static const struct {
        const char *name;
        void (*run) (void);
    } cases[] = {{"cancel_in_handler", s_cancel_in_handler},
                 {"canceled_thread", s_canceled_thread},
                 {"small_stack", s_small_stack},
                 {"few_descriptors", s_few_descriptors},
                 {"close_on_exec", s_close_on_exec},
                 {"no_handlers", s_no_handlers},
                 {"fork_while_pending", s_fork_while_pending},
                 {"no_thread_keys", s_no_thread_keys},
                 {"typed_values", s_typed_values}};
    MUST (argc == 2 && (s_client = s_client_new()) != NULL);
    size_t i = 0;
    while (strcmp (cases[i].name, argv[1]) != 0)
        MUST (++i < sizeof cases / sizeof *cases);
    cases[i].run();
    s_run_reads (NULL); /* the client is still usable */
    txc_client_destroy (&s_client);
    return 0;
}
