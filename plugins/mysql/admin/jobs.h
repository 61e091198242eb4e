/* SPDX-License-Identifier: Apache-2.0 */
/* jobs.h - the job that an examination of the server must notice at once. */
#ifndef MYSQL_JOBS_H
#define MYSQL_JOBS_H

#include "mysql/admin/admin.h"

/* Reports the check "gh_ost", with the privilege PROCESS.  Returns 0, or MY_LOST. */
int my_examine_gh_ost (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error);

#endif
