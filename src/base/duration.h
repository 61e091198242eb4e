/* SPDX-License-Identifier: Apache-2.0 */
/*
 * duration.h - times for people to read.
 */
#ifndef BASE_DURATION_H
#define BASE_DURATION_H

#include <stdint.h>

enum { DURATION_SIZE = 24 };

/* Writes a time as exactly as an operator needs it: "1 ms", "2.0 s", "40 s", "3 min", "4 h", "5 days".
 * Returns text. */
const char *duration_format (uint64_t ms, char text[DURATION_SIZE]);

#endif
