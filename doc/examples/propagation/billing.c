/* The billing service charges a wallet in MariaDB, in its caller's transaction.
 * cc billing.c $(pkg-config --cflags --libs libtxcoord-mysql libmicrohttpd) -o billing
 * usage: billing ENDPOINT PORT MARIADB_SOCKET */
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <microhttpd.h>
#include <txcoord/txc_mysql.h>
#include <txcoord/txc_propagation.h>

static txc_client_t *client;
static const char *database_socket;

static long number (struct MHD_Connection *request, const char *name)
{
    const char *text = MHD_lookup_connection_value (request, MHD_GET_ARGUMENT_KIND, name);
    return text ? strtol (text, NULL, 10) : 0;
}

/* Returns the status of the response. */
static unsigned charge (txc_tx_t *tx, MYSQL *my, long customer, long price)
{
    if (price <= 0)
        return MHD_HTTP_BAD_REQUEST;
    if (!my || !mysql_real_connect (my, NULL, "billing", NULL, "billing", 0, database_socket, 0))
        return MHD_HTTP_SERVICE_UNAVAILABLE;
    char sql[160];
    snprintf (sql, sizeof sql, "UPDATE wallets SET balance = balance - %ld WHERE id = %ld AND balance >= %ld",
              price, customer, price);
    if (txc_tx_enlist_mysql (tx, "billing", my) != TXC_OK || mysql_query (my, sql) != 0)
        return MHD_HTTP_SERVICE_UNAVAILABLE;
    return mysql_affected_rows (my) == 1 ? MHD_HTTP_CREATED : MHD_HTTP_PAYMENT_REQUIRED;
}

/* A request without a valid ticket is refused, because its work would commit alone. */
static unsigned serve (struct MHD_Connection *request, char **receipt)
{
    const char *ticket = MHD_lookup_connection_value (request, MHD_HEADER_KIND, TXC_TICKET_HEADER);
    txc_tx_t *tx = txc_tx_join (client, ticket, NULL);
    if (!tx && txc_last_error().code == TXC_ENOTA)
        return MHD_HTTP_CONFLICT;
    if (!tx)
        return txc_last_error().code == TXC_EINVAL ? MHD_HTTP_BAD_REQUEST : MHD_HTTP_SERVICE_UNAVAILABLE;

    MYSQL *my = mysql_init (NULL);
    unsigned status = charge (tx, my, number (request, "customer"), number (request, "price"));
    if (status != MHD_HTTP_CREATED)
        txc_tx_rollback (tx);
    if (txc_tx_detach (tx, receipt) != TXC_OK && status == MHD_HTTP_CREATED)
        status = MHD_HTTP_CONFLICT;
    txc_tx_destroy (&tx);
    mysql_close (my); /* MariaDB lets the agent end the branch only after its session has ended. */
    return status;
}

static enum MHD_Result on_request (void *unused, struct MHD_Connection *request, const char *path,
                                   const char *method, const char *version, const char *body, size_t *size,
                                   void **state)
{
    (void) unused, (void) version, (void) body;
    if (!*state || *size > 0) { /* The request is not complete yet. */
        *state = request;
        *size = 0;
        return MHD_YES;
    }
    struct MHD_Response *response = MHD_create_response_from_buffer (0, NULL, MHD_RESPMEM_PERSISTENT);
    if (!response)
        return MHD_NO;
    char *receipt = NULL;
    int is_charge = strcmp (method, "POST") == 0 && strcmp (path, "/charges") == 0;
    unsigned status = is_charge ? serve (request, &receipt) : MHD_HTTP_NOT_FOUND;
    if (receipt)
        MHD_add_response_header (response, TXC_RECEIPT_HEADER, receipt);
    enum MHD_Result result = MHD_queue_response (request, status, response);
    MHD_destroy_response (response);
    free (receipt);
    return result;
}

int main (int argc, char **argv)
{
    if (argc != 4 || mysql_library_init (0, NULL, NULL) != 0) {
        fputs ("usage: billing ENDPOINT PORT MARIADB_SOCKET\n", stderr);
        return 2;
    }
    database_socket = argv[3];
    client = txc_client_new (argv[1], NULL);
    if (!client) {
        fprintf (stderr, "billing: %s\n", txc_last_error().text);
        return 1;
    }
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons ((uint16_t) atoi (argv[2])),
                                  .sin_addr.s_addr = htonl (INADDR_LOOPBACK)};
    unsigned flags = MHD_USE_AUTO_INTERNAL_THREAD | MHD_USE_THREAD_PER_CONNECTION | MHD_USE_ERROR_LOG;
    if (!MHD_start_daemon (flags, 0, NULL, NULL, on_request, NULL, MHD_OPTION_SOCK_ADDR, &address,
                           MHD_OPTION_END))
        return 1;
    pause();
    return 0;
}
