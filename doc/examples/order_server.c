/*
 * A server that takes orders with one thread, in libevent's loop.
 *
 * cc order_server.c $(pkg-config --cflags --libs libtxcoord libevent_core) -o order_server
 * usage: order_server ENDPOINT SHOP BILLING ADDRESS:PORT [LIMIT_MS]
 *
 * SHOP is a PostgreSQL with the table stock (item int PRIMARY KEY, n int).
 * BILLING is a MariaDB or MySQL with the table invoices (order_id int PRIMARY KEY, cents int).
 *
 * A customer sends lines "ORDER ITEM CENTS", without waiting for the answers.  An order for 0 cents gets no
 * invoice.  Each answer is a line that begins with ORDER, and comes within LIMIT_MS.
 */
#include <err.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/listener.h>
#include <txcoord/txc_async.h>

enum { BUFFER_MAX = 1 << 20, POLLS_IN_TURN = 64 };

typedef struct customer {
    struct bufferevent *connection;
    int n_orders; /* without an answer */
    int has_left; /* no more requests are read */
} customer_t;

typedef struct order {
    customer_t *customer;
    int id;
} order_t;

static txc_client_t *client;
static txc_tx_options_t options = {.nonblocking = 1, .name = "order"};
static const char *shop, *billing;

static void close_if_served (struct bufferevent *connection, void *arg)
{
    customer_t *customer = arg;
    int can_write = bufferevent_get_enabled (connection) & EV_WRITE; /* libevent clears it after an error */
    if (can_write && evbuffer_get_length (bufferevent_get_output (connection)) > 0)
        return;
    if (customer->has_left && customer->n_orders == 0) {
        bufferevent_free (connection);
        free (customer);
    }
}

static void answer (customer_t *customer, int id, const txc_report_t *report)
{
    struct evbuffer *output = bufferevent_get_output (customer->connection);
    txc_error_info_t error = report->error;
    if (report->outcome == TXC_OK)
        evbuffer_add_printf (output, "%d committed\n", id);
    else if (!report->may_be_committed)
        evbuffer_add_printf (output, "%d %s: %.*s\n", id, report->may_retry ? "retry" : "refused",
                             (int) strcspn (error.text, "\n"), error.text);
    else /* It may be committed, so the customer must not order again. */
        evbuffer_add_printf (output, "%d unknown: ask txctl show %s\n", id, error.gtrid);
}

/* Takes the code of txc_tx_commit or txc_tx_poll. */
static void go_on (txc_tx_t *tx, int rc)
{
    if (rc == TXC_PENDING)
        return;
    order_t *order = txc_tx_data (tx);
    answer (order->customer, order->id, txc_tx_report (tx));
    txc_tx_destroy (&tx);
    order->customer->n_orders--;
    close_if_served (order->customer->connection, order->customer);
    free (order);
}

static void take_order (customer_t *customer, int id, int item, int cents)
{
    txc_tx_t *tx = txc_tx_begin (client, &options);
    if (!tx) {
        answer (customer, id, txc_tx_report (NULL));
        return;
    }
    order_t *order = malloc (sizeof *order);
    if (!order)
        err (1, "malloc");
    *order = (order_t){customer, id};
    customer->n_orders++;
    txc_tx_set_data (tx, order);

    txc_param_t stock = txc_param_int (item), invoice[] = {txc_param_int (id), txc_param_int (cents)};
    txc_statement_t statements[] = {
        {billing, "INSERT INTO invoices (order_id, cents) VALUES (?, ?)", 2, invoice, TXC_ANY_ROWS, 0},
        {shop, "UPDATE stock SET n = n - 1 WHERE item = $1 AND n > 0", 1, &stock, TXC_ROWS (1), 0}};

    /* A free order needs no invoice.  After an error here, the commit rolls back. */
    int first = cents > 0 ? 0 : 1;
    txc_tx_exec_at_commit (tx, 2 - first, statements + first);
    go_on (tx, txc_tx_commit (tx));
}

/* The descriptor stays readable while more transactions are ready, so the customers get their turn, too. */
static void on_transactions (evutil_socket_t fd, short events, void *arg)
{
    (void) fd, (void) events, (void) arg;
    txc_tx_t *tx;
    for (int i = 0; i < POLLS_IN_TURN && (tx = txc_client_ready (client)) != NULL; i++)
        go_on (tx, txc_tx_poll (tx));
}

static void on_end (struct bufferevent *connection, short events, void *customer)
{
    (void) events;
    bufferevent_disable (connection, EV_READ);
    ((customer_t *) customer)->has_left = 1;
    close_if_served (connection, customer);
}

static void on_requests (struct bufferevent *connection, void *customer)
{
    struct evbuffer *input = bufferevent_get_input (connection),
                    *output = bufferevent_get_output (connection);
    for (char *line; (line = evbuffer_readln (input, NULL, EVBUFFER_EOL_CRLF)) != NULL; free (line)) {
        int id, item, cents;
        char rest;
        if (sscanf (line, "%9d %9d %9d %c", &id, &item, &cents, &rest) == 3 && cents >= 0)
            take_order (customer, id, item, cents);
        else
            evbuffer_add_printf (output, "0 refused: send three numbers, ORDER ITEM CENTS\n");
    }
    if (evbuffer_get_length (input) + evbuffer_get_length (output) > BUFFER_MAX)
        on_end (connection, 0, customer);
}

static void on_customer (struct evconnlistener *listener, evutil_socket_t fd, struct sockaddr *address,
                         int size, void *base)
{
    (void) listener, (void) address, (void) size;
    customer_t *customer = calloc (1, sizeof *customer);
    if (!customer || !(customer->connection = bufferevent_socket_new (base, fd, BEV_OPT_CLOSE_ON_FREE)))
        errx (1, "out of memory");
    bufferevent_setcb (customer->connection, on_requests, close_if_served, on_end, customer);
    bufferevent_enable (customer->connection, EV_READ);
}

int main (int argc, char **argv)
{
    struct sockaddr_storage storage;
    struct sockaddr *address = (struct sockaddr *) &storage;
    int size = sizeof storage, limit_ms = argc > 5 ? atoi (argv[5]) : 10000;
    if (argc < 5 || limit_ms < 10 || evutil_parse_sockaddr_port (argv[4], address, &size) != 0)
        errx (2, "usage: order_server ENDPOINT SHOP BILLING ADDRESS:PORT [LIMIT_MS]");
    shop = argv[2];
    billing = argv[3];
    options.grace_ms = (uint32_t) limit_ms / 10;
    options.timeout_ms = 8 * options.grace_ms; /* the last tenth is for this program */
    signal (SIGPIPE, SIG_IGN);                 /* for libevent's writes to customers who have left */

    client = txc_client_new (argv[1], NULL);
    if (!client)
        errx (1, "%s", txc_last_error().text);
    struct event_base *base = event_base_new();
    if (!base || !evconnlistener_new_bind (base, on_customer, base, LEV_OPT_REUSEABLE, -1, address, size))
        err (1, "%s", argv[4]);
    struct event *ready =
        event_new (base, txc_client_fd (client), EV_READ | EV_PERSIST, on_transactions, NULL);
    if (!ready || event_add (ready, NULL) != 0)
        errx (1, "cannot watch the client's descriptor");
    warnx ("listening on %s", argv[4]);
    return event_base_dispatch (base);
}
