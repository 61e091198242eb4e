/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_impl.h - for tests: a log on their own disk.
 */
#ifndef LOG_LOG_IMPL_H
#define LOG_LOG_IMPL_H

#include "log/disk.h"
#include "log/log.h"

/* Like log_open.  The disk belongs to the log from now on, also after an error. */
log_t *log_open_on (disk_t *disk, const log_options_t *options, errinfo_t *error);

#endif
