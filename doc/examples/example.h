/* What the examples enlisted.c, last_resource.c and mixed.c share. */
#ifndef EXAMPLE_H
#define EXAMPLE_H

#include <err.h>
#include <stdio.h>
#include <txcoord/txcoord.h>

/* Begins a transaction, or ends the program.  client is the result of txc_client_new, and can be NULL. */
static inline txc_tx_t *begin (txc_client_t *client)
{
    txc_tx_t *tx = client ? txc_tx_begin (client, &(txc_tx_options_t){.timeout_ms = 10000}) : NULL;
    if (!tx)
        errx (1, "%s", txc_last_error().text);
    return tx;
}

/* Lets the agent run a statement.  Unless it changes exactly one row, the transaction can only roll back. */
static inline void change_one_row (txc_tx_t *tx, const char *rm, const char *sql)
{
    txc_result_t *result = NULL;
    if (txc_tx_exec (tx, rm, sql, 0, NULL, &result) == TXC_OK && txc_result_affected (result) != 1)
        txc_tx_set_rollback_only (tx, "no such account");
    txc_result_destroy (&result);
}

/* Prints the result of the last call on tx, and returns an exit status. */
static inline int report (const txc_tx_t *tx, int rc)
{
    if (rc == TXC_OK)
        printf ("%s: committed\n", txc_tx_gtrid (tx));
    else if (rc == TXC_UNKNOWN) /* It may be committed, so another try could pay twice. */
        printf ("%s: outcome unknown: do not repeat it, but ask txctl show\n", txc_tx_gtrid (tx));
    else
        printf ("%s: %s: %s\n", txc_tx_gtrid (tx), txc_code_name (rc), txc_tx_error (tx).text);
    return rc == TXC_OK ? 0 : 1;
}

#endif
