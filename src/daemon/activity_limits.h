/*
 * activity_limits.h - how much a daemon remembers of recent commits and rollbacks.  The daemons record
 * them (listen/activity.h), and txgate puts their answers together (tools/cluster_activity.c).
 */
#ifndef DAEMON_ACTIVITY_LIMITS_H
#define DAEMON_ACTIVITY_LIMITS_H

enum {
    ACTIVITY_STEP_MS = 2000, /* events are counted in steps of this length */
    ACTIVITY_STEPS = 300,
    ACTIVITY_ROLLBACKS = 200 /* the newest rollbacks are kept with their reasons */
};

#endif
