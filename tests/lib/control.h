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

#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

/* Waits until the request was carried out.  Returns false if nobody answers. */
static inline bool control_request (const char *request)
{
    char answer;
    return write (STDIN_FILENO, request, strlen (request)) > 0 && read (STDIN_FILENO, &answer, 1) == 1;
}

/* Runs a shell command that prints the notes of txctl setup.  Passes each grant that they report as missing
 * to `grant`.  Returns false if the setup has failed. */
static inline bool control_set_up (const char *command, void (*grant) (const char *sql))
{
    char notes[16384], *rest;
    FILE *output = popen (command, "r");
    if (!output)
        return false;
    notes[fread (notes, 1, sizeof notes - 1, output)] = '\0';
    int status = pclose (output);
    if (!WIFEXITED (status) || (WEXITSTATUS (status) != 0 && WEXITSTATUS (status) != 3)) {
        fputs (notes, stderr);
        return false;
    }
    for (char *line = strtok_r (notes, "\n", &rest); line; line = strtok_r (NULL, "\n", &rest))
        if (strstr (line, "    GRANT ") == line && !strstr (line, "your_"))
            grant (line);
    return true;
}

#endif
