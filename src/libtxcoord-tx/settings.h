/* SPDX-License-Identifier: Apache-2.0 */
/*
 * settings.h - the configuration of programs that use the TX interface: tx.cfg(5).
 */
#ifndef LIBTXCOORD_TX_SETTINGS_H
#define LIBTXCOORD_TX_SETTINGS_H

#include <stdint.h>

#include <txcoord/txc_xopen_driver.h>

#include "base/bounds.h"
#include "core/protocol/message.h"
#include "config/settings.h"

#define XO_CONFIG_VARIABLE "TXCOORD_TX_CONFIG"
#define XO_KIND_XA         "xa"

typedef struct xo_config {
    char *coordinator; /* owned */
    txc_mode_t mode;
    txc_isolation_t isolation;
    uint32_t connect_timeout_ms;
    uint32_t outcome_wait_ms;
    config_t *file; /* owned; NULL: there is no file.  The strings of `rms` point into it. */
    size_t n_rms;
    txc_xopen_rm_t rms[BRANCHES_MAX]; /* in the file's order */
} xo_config_t;

/* Reads the file that $TXCOORD_TX_CONFIG names, or else /etc/txcoord/tx.cfg.  Without that file, each setting
 * has its default.  $TXCOORD_CONFIG and $TXCOORD override the file's coordinator.  Returns TXC_OK,
 * TXC_ECONFIG or TXC_EIO.  After an error, self is empty. */
int xo_config_load (xo_config_t *self, errinfo_t *error);

void xo_config_fini (xo_config_t *self);

/* Returns the resource manager with this name, or NULL if the file has no such section. */
const txc_xopen_rm_t *xo_config_rm (const xo_config_t *self, const char *name);

#endif
