/* SPDX-License-Identifier: Apache-2.0 */
/*
 * disk.h - the file operations of the log, as a table of functions.
 *
 * The log uses files only through such a table: the real one (disk_posix_new),
 * or a fake one in tests, which loses or damages data that was not forced.  All
 * names are names of files in one directory, without a slash.
 *
 * Operations return 0 (or a count), or a negative errno.  Only one thread may
 * call them at a time, with one exception: a group may be written while an
 * earlier one is being forced.
 */
#ifndef LOG_DISK_H
#define LOG_DISK_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "core/protocol/message.h"

typedef struct disk disk_t;
typedef struct disk_file disk_file_t; /* an open file; each kind of disk defines its own */

typedef enum disk_mode {
    DISK_READ,  /* the file must exist */
    DISK_WRITE, /* the file must exist; also allows reading */
    DISK_CREATE /* creates or empties the file; also allows reading */
} disk_mode_t;

struct disk {
    const char *directory; /* for error messages */

    int (*open) (disk_t *self, const char *name, disk_mode_t mode, disk_file_t **file);
    void (*close) (disk_t *self, disk_file_t *file);

    /* Reads or writes all bytes, or returns an error.  read returns fewer bytes only at the end of the
     * file. */
    ssize_t (*read) (disk_t *self, disk_file_t *file, void *bytes, size_t size, uint64_t offset);
    int (*write) (disk_t *self, disk_file_t *file, const void *bytes, size_t size, uint64_t offset);

    /* After this call, everything that was written before it is durable (fdatasync). */
    int (*sync) (disk_t *self, disk_file_t *file);

    /* After this call, the file is read from the disk, not from the kernel's cache.  (After a failed sync,
     * the cache may contain data that was never written.) Call it after a sync. */
    int (*forget) (disk_t *self, disk_file_t *file);

    int (*size) (disk_t *self, disk_file_t *file, uint64_t *size);

    /* The new name is durable after sync_directory, like a new file. */
    int (*rename) (disk_t *self, const char *from, const char *to);
    int (*remove) (disk_t *self, const char *name);
    int (*sync_directory) (disk_t *self);

    /* Calls visit with the name of each file, in any order. */
    int (*list) (disk_t *self, void (*visit) (void *arg, const char *name), void *arg);

    /* Locks the directory, and the file with this name, until the returned file is closed or the process
     * ends. -EWOULDBLOCK: another process has the lock; *pid names it, if known, otherwise 0. */
    int (*lock) (disk_t *self, const char *name, disk_file_t **file, long *pid);

    void (*destroy) (disk_t **self_p);
};

/* Returns the real disk: a directory of the file system.  If create is set, the directory is created with
 * mode 0700; its parent must exist.  NULL and *error_number on failure. */
disk_t *disk_posix_new (const char *directory, int create, int *error_number);

/* Sets *error for a failed operation: "cannot <what> <directory>/<name>: <text of errno>". rc: the negative
 * errno.  Returns the code: TXC_ENOSPACE, TXC_EPERM, TXC_ENOMEM or TXC_EIO. */
int disk_error (const disk_t *self, const char *what, const char *name, int rc, errinfo_t *error);

#endif
