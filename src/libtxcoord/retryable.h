/* SPDX-License-Identifier: Apache-2.0 */
/* retryable.h - what txc_error_is_retryable needs of an error's text. */
#ifndef LIBTXCOORD_RETRYABLE_H
#define LIBTXCOORD_RETRYABLE_H

#include <txcoord/txcoord.h>

/* Returns the words in the error's text that decide about another try, or NULL if its codes do.  The result
 * is static, and so has no values. */
const char *retryable_words (const txc_error_info_t *error);

#endif
