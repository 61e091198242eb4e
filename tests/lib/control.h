/* SPDX-License-Identifier: Apache-2.0 */
/*
 * control.h - lets a cmocka program kill, start or change its database server.
 *
 * The server belongs to the Python test that has started the program.  That test defines the requests, and
 * carries them out (run_cmocka_with_server in programs.py).  The program's standard input is a socket to that
 * test.
 */
#ifndef TESTS_LIB_CONTROL_H
#define TESTS_LIB_CONTROL_H

#include <stdbool.h>
#include <string.h>
#include <unistd.h>

/* Waits until the request was carried out.  Returns false if nobody answers. */
static inline bool control_request (const char *request)
{
    char answer;
    return write (STDIN_FILENO, request, strlen (request)) > 0 && read (STDIN_FILENO, &answer, 1) == 1;
}

#endif
