/* SPDX-License-Identifier: Apache-2.0 */
/* output.h - quotes words for a shell, and checks that a tool's output was written completely. */
#ifndef CLI_OUTPUT_H
#define CLI_OUTPUT_H

/* Returns the text as one word of a shell, with quotes if it needs them.  The caller frees the word. */
char *tool_shell_word (const char *text);

/* Flushes standard output.  If some output could not be written, for example to a full disk, prints an error
 * with the program's name to standard error and returns false. */
bool tool_output_end (const char *program);

#endif
