/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_plots.h - with --snapshots, faults that strike at the worst moment for a cut.
 *
 * A cut takes milliseconds, and so does the time in which a transaction is half committed.  Faults at random
 * times hardly ever meet both.  So some readers get a plot, and some commits are slow and attract faults and
 * readers.  A plot uses only kinds of faults that its seed has.
 */
#ifndef SIM_SIM_PLOTS_H
#define SIM_SIM_PLOTS_H

#include "sim.h"
#include "sim_rm.h"

typedef enum sim_plot_kind {
    SIM_PLOT_NONE,
    SIM_PLOT_TAKE_OVER,  /* a standby takes a database over between the reservations and SNAPSHOT_OPEN */
    SIM_PLOT_OLD_LEADER, /* the leader sleeps from SNAPSHOT_READY until SNAPSHOT_CLOSE, and has a successor by
                            then */
    SIM_PLOT_LATE_ANSWER /* the answer "whole" is delayed until the next attempt waits for its own answer */
} sim_plot_kind_t;

typedef struct sim_plot {
    sim_plot_kind_t kind;
    bool has_begun;
    uint64_t until;             /* TAKE_OVER: us; the reader's SNAPSHOT_OPEN is lost until then */
    sim_coordinator_t *sleeper; /* OLD_LEADER */
    msg_t answer;               /* LATE_ANSWER */
} sim_plot_t;

/* Chooses the plot of a reader's next transaction, mostly none. */
void sim_plots_draw (sim_t *sim, sim_plot_t *plot);

/* The reader begins to take its own snapshots.  Returns how much longer that takes, in us. */
uint64_t sim_plots_during (sim_t *sim, sim_plot_t *plot);

/* A message is sent.  True: the network must not deliver it. */
bool sim_plots_intercept (sim_t *sim, const sim_proc_t *from, const sim_proc_t *to, const msg_t *message);

/* An agent sends a request to a database.  Returns how long the request waits there, in us. */
uint64_t sim_plots_work (sim_t *sim, sim_agent_t *agent, const sim_request_t *request);

#endif
