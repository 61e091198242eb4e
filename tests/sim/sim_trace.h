/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_trace.h - what a replayed seed prints.
 */
#ifndef SIM_SIM_TRACE_H
#define SIM_SIM_TRACE_H

#include "core/protocol/participant_row.h"
#include "core/protocol/update.h"
#include "sim.h"

/* Prints one line with the virtual time, the name of a process and a text, if sim->trace is set. */
#define sim_trace(sim, who, ...)                                                                             \
    do {                                                                                                     \
        if ((sim)->trace)                                                                                    \
            sim_trace_print (sim, who, __VA_ARGS__);                                                         \
    } while (0)

void sim_trace_print (const sim_t *sim, const char *who, const char *format, ...)
    __attribute__ ((format (printf, 3, 4)));

/* A message, record, row or work item in one line; text has room for SIM_TEXT_MAX.  Returns text.
 */
char *sim_show_message (const msg_t *message, char *text);
char *sim_show_record (const rec_t *record, uint64_t slot, char *text);
char *sim_show_row (const participant_row_t *row, char *text);
char *sim_show_work (const work_t *work, const char *rm, char *text);
char *sim_show_done (const work_done_t *done, const char *rm, char *text);

/* update_refused_fn; arg: the sim_proc_t that does not obey the message. */
void sim_trace_refused (void *arg, const msg_t *message, int code, const char *why);

#endif
