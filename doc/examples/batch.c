/* Lets 16 threads make 100 transfers each, which share their commits.
 * cc batch.c $(pkg-config --cflags --libs libtxcoord-pg libtxcoord-mysql) -o batch
 * usage: batch ENDPOINT CONNINFO SOCKET USER */
#include <err.h>
#include <pthread.h>
#include <stdio.h>
#include <txcoord/txc_mysql.h>
#include <txcoord/txc_pg.h>

enum { THREADS = 16, TRANSFERS = 100 };

static txc_client_t *client;
static txc_pool_t *pg_pool, *my_pool;

static PGconn *connect_pg (void *conninfo)
{
    return PQconnectdb (conninfo);
}

static MYSQL *connect_my (void *arg)
{
    char **argv = arg;
    MYSQL *my = mysql_init (NULL);
    if (my)
        mysql_real_connect (my, NULL, argv[4], NULL, "bank", 0, argv[3], 0);
    return my;
}

static int transfer (txc_tx_t *tx, void *unused)
{
    (void) unused;
    PGconn *pg = txc_tx_pg (tx, pg_pool);
    MYSQL *my = pg ? txc_tx_mysql (tx, my_pool) : NULL;
    if (!my)
        return 1;

    PGresult *debit = PQexec (pg, "UPDATE acct SET bal = bal - 1 WHERE id = 1");
    int has_failed = PQresultStatus (debit) != PGRES_COMMAND_OK;
    PQclear (debit);
    return has_failed || mysql_query (my, "UPDATE acct SET bal = bal + 1 WHERE id = 1") != 0;
}

static void *serve (void *unused)
{
    for (int i = 0; i < TRANSFERS; i++)
        if (txc_run (client, &(txc_tx_options_t){.batch = 1}, transfer, NULL) != TXC_OK)
            errx (1, "%s: %s", txc_strerror (txc_run_report()->outcome), txc_run_report()->error.text);
    return unused;
}

int main (int argc, char **argv)
{
    if (argc != 5)
        errx (2, "usage: batch ENDPOINT CONNINFO SOCKET USER");
    mysql_library_init (0, NULL, NULL); /* This must precede the threads. */
    client = txc_client_new (argv[1], NULL);
    pg_pool = txc_pg_pool_new ("bank_pg", THREADS, connect_pg, argv[2]);
    my_pool = txc_mysql_pool_new ("bank_my", THREADS, connect_my, argv);
    if (!client || !pg_pool || !my_pool)
        errx (1, "%s", txc_last_error().text);

    pthread_t threads[THREADS];
    for (int i = 0; i < THREADS; i++)
        if (pthread_create (&threads[i], NULL, serve, NULL) != 0)
            errx (1, "cannot start a thread");
    for (int i = 0; i < THREADS; i++)
        pthread_join (threads[i], NULL);

    printf ("%d transfers in %d batches\n", THREADS * TRANSFERS,
            (int) txc_client_batch_counts (client).batches);
    txc_pool_destroy (&pg_pool);
    txc_pool_destroy (&my_pool);
    txc_client_destroy (&client);
}
