/* SPDX-License-Identifier: Apache-2.0 */
/*
 * crc32c.h - CRC-32C (Castagnoli), as in RFC 3720 appendix B.4.
 */
#ifndef LOG_CRC32C_H
#define LOG_CRC32C_H

#include <stddef.h>
#include <stdint.h>

/* Returns the CRC of data, which continues earlier data with this crc; 0 to begin.  Uses the processor's
 * instruction if it has one. */
uint32_t crc32c (uint32_t crc, const void *data, size_t size);

/* The same, computed with a table; for tests. */
uint32_t crc32c_portable (uint32_t crc, const void *data, size_t size);

#endif
