/* SPDX-License-Identifier: Apache-2.0 */
/*
 * activity_limits.h - how much a daemon remembers of recent commits and rollbacks.  The daemons record
 * them (daemon/activity.h), and txgate puts their answers together (admin/survey_activity.c).
 */
#ifndef BASE_ACTIVITY_LIMITS_H
#define BASE_ACTIVITY_LIMITS_H

enum {
    ACTIVITY_STEP_MS = 2000, /* events are counted in steps of this length */
    ACTIVITY_STEPS = 300,
    ACTIVITY_ROLLBACKS = 200 /* the newest rollbacks are kept with their reasons */
};

#endif
