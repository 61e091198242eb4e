/* SPDX-License-Identifier: Apache-2.0 */
/*
 * scripted_xa.h - an XA switch whose return codes a test sets. Like a vendor's switch, it is a shared object.
 *
 * It exports `scripted_xa`, the switch, `scripted_xa_registering`, which would
 * register by itself, and `scripted_xa_script`, through which a test that loads
 * it too sets results and sees calls.
 */
#ifndef LIB_SCRIPTED_XA_H
#define LIB_SCRIPTED_XA_H

#include <pthread.h>
#include <xa.h>

typedef struct scripted_xa_script {
    int start, end, prepare;
    int open, commit, rollback, forget; /* return codes of the functions, as in the line above */
    int recover;                        /* if negative, the return code of xa_recover */
    int n_listed;                       /* the number of XIDs in `listed`, which xa_recover returns */
    int boasts;                         /* xa_recover adds this to the count that it returns */
    int restarts;                       /* xa_recover begins anew at each call, whatever its flags are */
    XID listed[200];

    unsigned starts, ends, prepares;
    unsigned opens, closes, commits, rollbacks, forgets, scans; /* calls; scans: with TMSTARTRSCAN */
    unsigned strangers; /* calls by a thread that has not opened, or out of a scan's order */
    long flags;         /* of the last call */
    int rmid;
    XID xid;
    char info[MAXINFOSIZE];
} scripted_xa_script_t;

scripted_xa_script_t *scripted_xa_script (void);

#endif
