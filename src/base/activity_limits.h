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

/* The reason of a rollback without an error.  Any cause that a daemon knows is shown in its place. */
#define ACTIVITY_BY_APPLICATION "the application has rolled the transaction back"

#endif
