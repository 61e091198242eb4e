/* SPDX-License-Identifier: Apache-2.0 */
/*
 * terminal.h - colour, width and progress, if a person reads the output at a terminal.
 *
 * Output to a pipe or a file never has any of these.
 */
#ifndef CLI_TERMINAL_H
#define CLI_TERMINAL_H

#include <stddef.h>
#include <stdio.h>

typedef enum tool_colour { TOOL_PLAIN, TOOL_BOLD, TOOL_RED, TOOL_YELLOW, TOOL_GREEN } tool_colour_t;

/* Returns the escape sequence that switches this stream to the colour.  It is "" if the stream is not a
 * terminal, if NO_COLOR is set, or if TERM is "dumb". */
const char *tool_colour (const FILE *stream, tool_colour_t colour);

bool tool_is_terminal (const FILE *stream);

/* Returns the number of columns of the stream's terminal, or 0 if the stream is not a terminal. */
size_t tool_width (const FILE *stream);

/* Asks for a password without showing it.  Returns NULL if standard input is not a terminal.  The caller
 * wipes the password, which is valid until the next call. */
char *tool_ask_password (const char *prompt);

/* From now on, a line on stderr shows the text and the time whenever the program has been silent for a
 * second.  The text must stay valid; NULL shows nothing.  The line has its own thread, so stop it before a
 * fork.  Only one thread may start and stop it. */
void tool_progress_start (const char *text);

/* Shows a copy of this text in place of the first one, and lets the time run on. */
void tool_progress_change (const char *text);

/* Erases the progress line.  Returns the text, which the caller can pass to tool_progress_start again. */
const char *tool_progress_stop (void);

/* Replaces stdout and stderr with streams that erase the line before they write, so that the program can
 * print without stopping the line.  txctl needs this because its commands wait and print by turns.  These
 * streams have no fileno.  Only glibc lets a program assign to stdout, so other systems show no progress.
 * Call it before any output. */
void tool_progress_yield_to_output (void);

#endif
