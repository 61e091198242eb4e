/* One transaction of two processes: this one works in PostgreSQL, its child in MariaDB.
 * cc join.c $(pkg-config --cflags --libs libtxcoord) -o join
 * usage: join ENDPOINT */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <txcoord/txc_control.h>
#include <txcoord/txc_share.h>

#include "example.h"

enum { TICKET_MAX = 65536 };

/* How the ticket travels is the processes' own affair: here through a socket, with its length in front. */
static int hand_over (int fd, const char *ticket)
{
    size_t size = ticket ? strlen (ticket) + 1 : 0;
    return send (fd, &size, sizeof size, MSG_NOSIGNAL) == sizeof size &&
           send (fd, ticket, size, MSG_NOSIGNAL) == (ssize_t) size;
}

static char *take_over (int fd)
{
    size_t size = 0;
    if (recv (fd, &size, sizeof size, MSG_WAITALL) != sizeof size || size == 0 || size > TICKET_MAX)
        return NULL;
    char *ticket = malloc (size);
    if (ticket && recv (fd, ticket, size, MSG_WAITALL) != (ssize_t) size) {
        free (ticket);
        ticket = NULL;
    }
    return ticket;
}

/* The second process: joins, works, and hands back what it did; committing is not its business. */
static int guest (int fd, const char *endpoint)
{
    txc_client_t *client = txc_client_new (endpoint, NULL);
    char *ticket = take_over (fd), *back = NULL;
    txc_tx_t *tx = client && ticket ? txc_tx_join (client, ticket) : NULL;
    if (tx)
        change_one_row (tx, "bank_my", "UPDATE acct SET bal = bal + 5 WHERE id = 1");
    if (tx && !txc_tx_is_rollback_only (tx))
        txc_tx_detach (tx, &back);
    int ok = hand_over (fd, back) && back != NULL;
    free (ticket);
    free (back);
    txc_tx_destroy (&tx);
    txc_client_destroy (&client);
    return ok ? 0 : 1;
}

static int transfer (txc_tx_t *tx, int fd)
{
    char *ticket = NULL;
    change_one_row (tx, "bank_pg", "UPDATE acct SET bal = bal - 5 WHERE id = 1");
    if (txc_tx_is_rollback_only (tx))
        return txc_tx_commit (tx); /* rolls back, and gives the reason */
    int rc = txc_tx_export (tx, &ticket);
    if (rc != TXC_OK)
        return rc;
    char *back = hand_over (fd, ticket) ? take_over (fd) : NULL;
    int is_whole = back && txc_tx_reattach (tx, back) == TXC_OK;
    free (ticket);
    free (back);
    if (is_whole)
        return txc_tx_commit (tx);
    txc_tx_set_rollback_only (tx, "the other process has failed, or has found no such account");
    rc = txc_tx_rollback (tx);
    return rc == TXC_OK ? TXC_ROLLED_BACK : rc;
}

int main (int argc, char **argv)
{
    int fds[2];
    if (argc != 2 || socketpair (AF_UNIX, SOCK_STREAM, 0, fds) != 0)
        return 2;
    pid_t child = fork();
    if (child == 0) {
        close (fds[0]);
        return guest (fds[1], argv[1]);
    }
    close (fds[1]);
    txc_client_t *client = txc_client_new (argv[1], NULL);
    txc_tx_t *tx = begin (client);
    int status = report (tx, transfer (tx, fds[0]));
    txc_tx_destroy (&tx);
    txc_client_destroy (&client);
    close (fds[0]);
    if (child > 0)
        waitpid (child, NULL, 0);
    return status;
}
