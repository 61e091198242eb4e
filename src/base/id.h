/* SPDX-License-Identifier: Apache-2.0 */
/*
 * id.h - the identities of transactions, branches and leaders.
 *
 * The text of a gtrid is txc-<cluster>.<session>.<n><letter>, with at most 55 bytes.  <cluster> has 16
 * hexadecimal digits.  <session> and <n> are hexadecimal without leading zeros.  The letter is p for 2pc and
 * q for 3pc, or s and t if the transaction is recorded.
 *
 * The text of a bqual is <rm>.<token>, with 16 hexadecimal digits for the token.
 *
 * Each id has exactly one spelling.  A branch with any other spelling is not txcoord's.
 */

#ifndef BASE_ID_H
#define BASE_ID_H

#include <stddef.h>
#include <stdint.h>

#include "base/bounds.h"

/* Names of some resource managers of one transaction. */
typedef struct rm_names {
    uint32_t n;
    char all[BRANCHES_MAX][RM_NAME_MAX + 1];
} rm_names_t;

/* The protocol that ends the transaction.  It is a part of the gtrid, because recovery depends on it.  The
 * letters are consecutive, like the values of txc_mode_t. */
typedef enum commit_mode {
    MODE_2PC = 'p', /* two-phase commit with presumed abort */
    MODE_3PC = 'q'  /* three-phase commit, ended by a quorum of its participants */
} commit_mode_t;
enum { MODES = MODE_3PC - MODE_2PC + 1 };

/* A global transaction id.  All zero is "none". */
typedef struct gtrid {
    uint64_t cluster; /* random, drawn when the group is formatted */
    uint64_t session; /* the number of the session, never 0 (state_number) */
    uint64_t n;       /* counted by the library within its session, from 1 */
    uint8_t mode;     /* commit_mode_t */
    bool recorded;    /* every commit goes through the log, so a missing record proves a rollback */
} gtrid_t;

/* The full ballot under which a leader leads.  (0, 0) is "none". */
typedef struct epoch {
    uint64_t round;
    uint32_t replica;
} epoch_t;

#define EPOCH_NONE ((epoch_t){0})

/* Rounds count up from 1, in steps of at most 70,000, so a correct replica never reaches this limit.  The
 * limit exists because a session's number contains a round (state_number). */
#define ROUND_MAX (UINT64_C (1) << 36)

bool gtrid_equal (const gtrid_t *a, const gtrid_t *b);
bool gtrid_is_none (const gtrid_t *gtrid);
uint64_t gtrid_hash (const gtrid_t *gtrid);

/* Returns the static string "2pc" or "3pc", or "?" for any other mode. */
const char *mode_name (unsigned mode);

/* Returns the mode with this name, or 0. */
unsigned mode_of_name (const char *name);

/* Returns the last letter of the gtrid's text.  The letter encodes `mode` and `recorded`. */
char gtrid_letter (const gtrid_t *gtrid);

/* Sets mode and recorded from such a letter.  False: no gtrid ends with this letter. */
bool gtrid_set_letter (gtrid_t *gtrid, char letter);

/* Makes the token of a branch from a random number.  Its three highest bits stand for the gtrid's letter.  A
 * marker's key lacks this letter, so without these bits a marker would fit the names of several branches. */
uint64_t token_make (const gtrid_t *gtrid, uint64_t random);

/* True if the token was made for a gtrid with this one's letter. */
bool token_fits (const gtrid_t *gtrid, uint64_t token);

/* Returns the number under which a database keeps the markers of this resource manager and cluster. */
uint64_t rm_key (uint64_t cluster, const char *rm);

/* Prints a gtrid; text has room for GTRID_MAX + 1 bytes.  Returns text. */
char *gtrid_format (const gtrid_t *gtrid, char *text);

/* Parses a gtrid.  Returns false unless the text is spelled exactly as gtrid_format prints gtrids. */
bool gtrid_parse (const char *text, size_t size, gtrid_t *gtrid);

/* Prints rm "." token; text has room for BQUAL_MAX + 1 bytes.  Returns text. */
char *bqual_format (const char *rm, uint64_t token, char *text);

/* Reads what bqual_format prints; rm has room for RM_NAME_MAX + 1 bytes. */
bool bqual_parse (const char *text, size_t size, char *rm, uint64_t *token);

/* True for 1 to RM_NAME_MAX of [a-z0-9_-]. */
bool name_is_valid (const char *name);

/* True for version 00 of https://www.w3.org/TR/trace-context: "00-", trace, "-", parent, "-", flags, in
 * lower-case hexadecimal digits.  Neither trace nor parent may be zero. */
bool traceparent_is_valid (const char *text);

/* Prints a transaction's label: the name, then "trace=" and the traceparent.  Both may be NULL. */
void label_format (const char *name, const char *traceparent, char label[LABEL_MAX + 1]);

/* Copies the valid traceparent with which a label ends, or else "".  label may be NULL. */
void label_traceparent (const char *label, char traceparent[TRACEPARENT_SIZE + 1]);

/* Returns how many characters at the beginning of a label are the transaction's name. */
size_t label_name_size (const char *label);

/* Compares the rounds, and then the replicas.  Returns -1, 0 or 1. */
int epoch_compare (epoch_t a, epoch_t b);

/* These two are splitmix64.  mix64 is a bijection.  The numbers can be predicted, so none is a secret. */
uint64_t mix64 (uint64_t x);
uint64_t random_next (uint64_t *state);

/* Continues a digest with these bytes.  It is FNV-1a in steps of eight bytes, and not cryptographic. */
uint64_t digest64 (uint64_t digest, const void *data, size_t size);

#endif
