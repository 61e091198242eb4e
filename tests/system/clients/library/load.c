/* SPDX-License-Identifier: Apache-2.0 */
/*
 * load.c - runs many transactions at once, and counts the bytes that the library sends and receives.
 *
 * usage: load KIND COUNT SIZE AT_ONCE [CUT]
 *
 * Each transaction moves SIZE bytes, as KIND says: parameter, copy, result, or entries.  After CUT sent
 * bytes, the program breaks one connection.  It prints the failures, and then "FAILED SENT RECEIVED".
 */
#include "program.h"

#include <stdatomic.h>
#include <sys/socket.h>

#include <txcoord/txc_kv.h>

enum { PIECE = 64 << 10 };

typedef enum step { STATEMENT, COPY, COMMIT, OVER } step_t;

typedef struct job {
    long number;
    step_t step; /* the next one */
    size_t copied;
} job_t;

static atomic_size_t s_sent, s_received, s_cut;
static const char *s_kind;
static size_t s_size;
static char *s_data;
static int s_failed;

/* ZeroMQ calls these two functions instead of those of the C library. */
ssize_t send (int fd, const void *bytes, size_t size, int flags)
{
    if (s_cut > 0 && s_sent >= s_cut && size > 4096) {
        s_cut = 0;
        shutdown (fd, SHUT_RDWR);
    }

    ssize_t n = sendto (fd, bytes, size, flags | MSG_NOSIGNAL, NULL, 0);
    s_sent += n > 0 ? (size_t) n : 0;
    return n;
}

ssize_t recv (int fd, void *bytes, size_t size, int flags)
{
    ssize_t n = recvfrom (fd, bytes, size, flags, NULL, NULL);
    s_received += n > 0 ? (size_t) n : 0;
    return n;
}

static int s_statement (txc_tx_t *tx, job_t *job)
{
    job->step = COMMIT;
    if (strcmp (s_kind, "parameter") == 0) {
        txc_param_t text = txc_param_text (s_data, s_size);
        return txc_tx_exec (tx, "bank_pg", "INSERT INTO sink VALUES (left ($1, 1))", 1, &text, NULL);
    }
    if (strcmp (s_kind, "result") == 0) {
        txc_param_t size = txc_param_int ((int64_t) s_size);
        static txc_result_t *result;
        txc_result_destroy (&result);
        return txc_tx_exec (tx, "bank_pg", "SELECT repeat ('x', $1::int)", 1, &size, &result);
    }
    if (strcmp (s_kind, "entries") == 0) {
        char name[32];
        snprintf (name, sizeof name, "/load/%ld", job->number % 100);
        return txc_tx_put_entry (tx, name, s_data, s_size, TXC_ANY_VERSION, 0);
    }

    job->step = COPY;
    return txc_tx_exec (tx, "bank_pg", "COPY sink FROM STDIN", 0, NULL, NULL);
}

static int s_next_call (txc_tx_t *tx, job_t *job)
{
    if (job->step == STATEMENT)
        return s_statement (tx, job);

    if (job->step == COPY && job->copied < s_size) {
        size_t size = s_size - job->copied < PIECE ? s_size - job->copied : PIECE;
        job->copied += size;
        return txc_tx_copy_data (tx, "bank_pg", s_data, size);
    }
    if (job->step == COPY) {
        job->step = COMMIT;
        return txc_tx_copy_end (tx, "bank_pg", NULL);
    }

    job->step = OVER;
    return txc_tx_commit (tx);
}

/* Goes on after a call that has returned rc.  Returns true if the transaction has ended. */
static bool s_go_on (txc_tx_t *tx, int rc)
{
    job_t *job = txc_tx_data (tx);
    while (rc == TXC_OK && job->step != OVER)
        rc = s_next_call (tx, job);
    if (rc == TXC_PENDING)
        return false;

    if (rc != TXC_OK && s_failed++ < 5) {
        txc_error_info_t error = txc_tx_error (tx);
        printf ("%d, %s: %s\n", error.code, txc_error_is_retryable (&error) ? "retryable" : "final",
                error.text);
    }
    txc_tx_destroy (&tx);
    free (job);
    return true;
}

static bool s_begin (long number)
{
    txc_tx_t *tx = txc_tx_begin (s_client, &(txc_tx_options_t){.nonblocking = 1, .timeout_ms = LATE_MS});
    job_t *job = calloc (1, sizeof *job);
    MUST (tx && job);
    job->number = number;
    txc_tx_set_data (tx, job);
    return s_go_on (tx, TXC_OK);
}

int main (int argc, char **argv)
{
    MUST (argc == 5 || argc == 6);
    s_kind = argv[1];
    s_size = (size_t) atol (argv[3]);
    s_cut = argc == 6 ? (size_t) atol (argv[5]) : 0;
    long count = atol (argv[2]), at_once = atol (argv[4]);

    s_data = malloc (s_size + 1);
    s_client = txc_client_new (getenv ("TXCOORD"), &(txc_client_options_t){.connect_timeout_ms = 60000});
    MUST (s_data && s_client);
    memset (s_data, 'x', s_size);

    for (long begun = 0, ended = 0; ended < count;) {
        txc_tx_t *tx;
        if (begun < count && begun - ended < at_once)
            ended += s_begin (begun++);
        else if ((tx = txc_client_ready (s_client)) != NULL)
            ended += s_go_on (tx, txc_tx_poll (tx));
        else
            poll (&(struct pollfd){.fd = txc_client_fd (s_client), .events = POLLIN}, 1, -1);
    }

    txc_client_destroy (&s_client);
    free (s_data);
    printf ("%d %zu %zu\n", s_failed, (size_t) s_sent, (size_t) s_received);
    return 0;
}
