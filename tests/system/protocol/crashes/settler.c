/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Leaves a transaction with one branch open, and settles it from another client, as after the loss of a
 * gateway.  Exits with 0 if it is rolled back.
 *
 * usage: settler ENDPOINT RM
 */
#include <txcoord/txc_steps.h>
#include <txcoord/txcoord.h>

int main (int argc, char **argv)
{
    if (argc != 3)
        return 2;

    txc_client_t *owner = txc_client_new (argv[1], NULL), *other = txc_client_new (argv[1], NULL);
    txc_tx_t *tx = owner && other ? txc_tx_begin (owner, NULL) : NULL;
    bool is_open = tx && txc_tx_share_outcome (tx) == TXC_OK &&
                   txc_tx_exec (tx, argv[2], "SELECT 1", 0, NULL, NULL) == TXC_OK;
    bool is_settled = is_open && txc_client_settle (other, txc_tx_gtrid (tx), txc_tx_deciding_branch (tx), 0,
                                                    3000) == TXC_ROLLED_BACK;
    txc_tx_destroy (&tx);
    txc_client_destroy (&owner);
    txc_client_destroy (&other);
    return !is_settled;
}
