/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord-tx/rm.h"

#include <stdio.h>
#include <string.h>

#include <tx.h>
#include <txcoord/txc_control.h>
#include <txcoord/txc_steps.h>

#include "base/check.h"
#include "base/cut.h"
#include "libtxcoord-tx/state.h"
#include "libtxcoord-tx/xa.h"

/* --- opening, closing --------------------------------------------------------------- */

static void s_append (xo_rms_t *self, const txc_xopen_rm_t *rm, const txc_xopen_driver_t *driver, void *conn)
{
    ASSERT (self->n < BRANCHES_MAX); /* the configuration has at most so many, and none is added twice */
    self->items[self->n++] = (xo_rm_t){.rm = rm, .driver = *driver, .conn = conn};
}

int xo_rms_open_switches (xo_rms_t *self, const xo_config_t *config, char *why)
{
    for (size_t i = 0; i < config->n_rms; i++) {
        const txc_xopen_rm_t *rm = &config->rms[i];
        if (strcmp (rm->kind, XO_KIND_XA) != 0 || xo_rms_find (self, rm->name))
            continue;
        void *conn;
        int rc = xo_xa_open (rm, (int) i + 1, &conn, why);
        if (rc != TX_OK)
            return rc;
        s_append (self, rm, &xo_xa_driver, conn);
    }
    self->half_closed = false;
    return TX_OK;
}

void *xo_rms_find (const xo_rms_t *self, const char *name)
{
    for (size_t i = 0; i < self->n; i++)
        if (strcmp (self->items[i].rm->name, name) == 0)
            return self->items[i].conn;
    return NULL;
}

void *xo_rms_add (xo_rms_t *self, const txc_xopen_rm_t *rm, const txc_xopen_driver_t *driver, txc_tx_t *tx,
                  char *why)
{
    why[0] = '\0';
    void *conn = driver->open (rm, why);
    if (!conn)
        return NULL;
    if (tx && driver->enlist (tx, rm->name, conn) != TXC_OK) {
        cut_format (why, TXC_TX_ERROR_SIZE, "%s: %s", rm->name, txc_tx_error (tx).text);
        driver->close (conn);
        return NULL;
    }
    s_append (self, rm, driver, conn);
    return conn;
}

int xo_rms_close (xo_rms_t *self, char *why)
{
    int result = TX_OK;
    size_t n = self->n;
    self->n = 0;
    for (size_t i = 0; i < n; i++) {
        const xo_rm_t one = self->items[i];
        char text[TXC_TX_ERROR_SIZE] = "";
        int rc = TX_OK;
        if (one.driver.close)
            one.driver.close (one.conn);
        else
            rc = xo_xa_close (one.conn, text);
        if (rc == TX_OK)
            continue;
        self->items[self->n++] = one;
        if (result != TX_FAIL) {
            result = rc;
            cut_format (why, TXC_TX_ERROR_SIZE, "%s: %s", one.rm->name, CUT (text, 200));
        }
    }
    self->half_closed = self->n > 0;
    return result;
}

void xo_rms_abandon (xo_rms_t *self)
{
    while (self->n > 0) {
        const xo_rm_t *one = &self->items[--self->n];
        if (one->driver.abandon)
            one->driver.abandon (one->conn);
    }
}

/* --- transactions ---------------------------------------------------------------------- */

static bool s_is_lost (const xo_rm_t *one)
{
    return one->driver.lost && one->driver.reopen && (one->must_reopen || one->driver.lost (one->conn));
}

int xo_rms_ready (xo_rms_t *self, char *why)
{
    for (size_t i = 0; i < self->n; i++) {
        xo_rm_t *one = &self->items[i];
        char text[TXC_TX_ERROR_SIZE] = "";
        if (s_is_lost (one) && one->driver.reopen (one->conn, one->rm, text) != TXC_OK) {
            cut_format (why, TXC_TX_ERROR_SIZE, "the connection was lost: %s", CUT (text, 200));
            return TX_ERROR;
        }
        one->must_reopen = false;
        const char *outside = one->driver.outside ? one->driver.outside (one->conn) : NULL;
        if (outside) {
            cut_format (why, TXC_TX_ERROR_SIZE, "%s: %s", one->rm->name, CUT (outside, 200));
            return TX_OUTSIDE;
        }
    }
    return TX_OK;
}

/* Maps the error of a failed enlistment to the result of tx_begin. */
static int s_of_enlist (const txc_error_info_t *error)
{
    if (error->code == TXC_EPROTO) /* the connection is in a transaction of its own */
        return TX_OUTSIDE;
    bool refused = error->code == TXC_ERM || error->code == TXC_EBRANCH || error->code == TXC_ENORM;
    return refused ? TX_ERROR : xo_of_error (error->code);
}

int xo_rms_enlist (xo_rms_t *self, txc_tx_t *tx, bool *lost, char *why)
{
    *lost = false;
    for (size_t i = 0; i < self->n; i++) {
        const xo_rm_t *one = &self->items[i];
        if (one->driver.enlist (tx, one->rm->name, one->conn) == TXC_OK)
            continue;
        txc_error_info_t error = txc_tx_error (tx);
        cut_format (why, TXC_TX_ERROR_SIZE, "%s: %s", one->rm->name, error.text);
        *lost = s_is_lost (one);
        return s_of_enlist (&error);
    }
    return TX_OK;
}

void xo_rms_destroy_tx (xo_rms_t *self, txc_tx_t **tx_p)
{
    for (size_t i = 0; i < self->n && !txc_tx_has_ended (*tx_p); i++) {
        xo_rm_t *one = &self->items[i];
        one->must_reopen = txc_tx_must_discard (*tx_p, one->rm->name);
    }
    txc_tx_destroy (tx_p);
}

bool xo_rms_spoiled (const xo_rms_t *self)
{
    for (size_t i = 0; i < self->n; i++)
        if (self->items[i].driver.spoiled && self->items[i].driver.spoiled (self->items[i].conn))
            return true;
    return false;
}
