/* output.h - checks that a tool's output was written completely. */
#ifndef TOOLS_OUTPUT_H
#define TOOLS_OUTPUT_H

#include <stdbool.h>

/* Flushes standard output.  If some output could not be written, for example to a full disk, prints an error
 * with the program's name to standard error and returns false. */
bool tool_output_end (const char *program);

#endif
