/* SPDX-License-Identifier: Apache-2.0 */
/* output.h - prints texts of users, databases and daemons so that they cannot control a terminal. */
#ifndef CLI_OUTPUT_H
#define CLI_OUTPUT_H

#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>

/* Prints as fprintf does, but only the format can end a line.  The arguments are escaped (QUOTE_TERMINAL),
 * also in a pipe or a file, where a forged line would mislead as well. */
void tool_print (FILE *out, const char *format, ...) __attribute__ ((format (printf, 2, 3)));
void tool_vprint (FILE *out, const char *format, va_list args) __attribute__ ((format (printf, 2, 0)));

/* Prints data for another program, unchanged.  A terminal gets it escaped, except for its line ends and tabs.
 */
void tool_print_data (FILE *out, const char *data, size_t size);

/* Prints as json_dumpf does.  It also escapes the control characters that JSON lets pass. */
void tool_print_json (FILE *out, const json_t *json, size_t flags);

/* Flushes standard output.  If some output could not be written, for example to a full disk, prints an error
 * with the program's name to standard error and returns false. */
bool tool_output_end (const char *program);

#endif
