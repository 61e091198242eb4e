/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ticket.h - the two texts that carry a transaction through a call between services.
 *
 * The caller sends a ticket, with which the callee joins the transaction.  The callee answers with a receipt,
 * which lists the branches that it has prepared.
 *
 * Both are one line of printable ASCII, and fit into a header of HTTP.  All numbers are hexadecimal.
 *
 *   txc-ticket-3  GTRID CALL SEAL MS N { RM }*N [ independent ] [ serializable ]
 *   txc-receipt-3 GTRID CALL N { RM TOKEN VOUCHER }*N OUTCOME [ -CODE NATIVE SQLSTATE RM TEXT | readers ]
 *
 * With REPEATABLE READ, MS begins with a 0.
 *
 * A receipt has the error unless OUTCOME is 0.  Only the receipt for a serializable ticket can say "readers".
 * An empty word is written as "?".
 */
#ifndef CORE_CLIENT_TABLES_TICKET_H
#define CORE_CLIENT_TABLES_TICKET_H

#include "base/blob.h"
#include "base/error.h"
#include "base/id.h"

typedef struct ticket {
    gtrid_t gtrid;
    uint64_t call; /* a random number, which the receipt repeats */
    uint64_t seal; /* proof_seal */
    uint64_t left_ms;
    uint64_t n_rms;
    char rms[BRANCHES_MAX][RM_NAME_MAX + 1]; /* these already have a branch of the transaction */
    bool has_independent_calls;              /* the option of the root */
    bool is_serializable;
    bool has_repeatable_read; /* the caller has asked for exactly this level */
} ticket_t;

typedef struct receipt_branch {
    char rm[RM_NAME_MAX + 1];
    uint64_t token, voucher;
} receipt_branch_t;

typedef struct receipt {
    gtrid_t gtrid;
    uint64_t call;
    uint64_t n_branches;
    receipt_branch_t branches[BRANCHES_MAX]; /* after a failure: those that still need a rollback */
    int outcome;                             /* TXC_OK: prepared.  TXC_ROLLED_BACK, TXC_MIXED, TXC_HAZARD */
    errinfo_t error;                         /* why the outcome is not TXC_OK */
    bool has_only_readers;                   /* no branch has written */
} receipt_t;

/* Both return the text with its NUL byte, or NULL if there is no memory. */
blob_t *ticket_format (const ticket_t *self);
blob_t *receipt_format (const receipt_t *self);

/* Both take any text, also NULL.  False: the text does not have the form above. */
bool ticket_parse (const char *text, ticket_t *self);
bool receipt_parse (const char *text, receipt_t *self);

bool ticket_has_rm (const ticket_t *self, const char *rm);

#endif
