/* SPDX-License-Identifier: Apache-2.0 */
/* disk_posix.c - the implementation of log/disk.h for a directory of a real file system. */
#include "config.h"

#include "log/disk.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"

#define DISK_MAGIC 0x7c0d15c0u

struct disk_file {
    int fd;
    bool locks; /* this file's lock also holds that of the directory */
};

typedef struct s_posix {
    disk_t table; /* the first member, so that the pointers are interchangeable */
    uint32_t magic;
    int directory_fd;
    char *directory;
} s_posix_t;

static s_posix_t *s_self (disk_t *disk)
{
    s_posix_t *self = (s_posix_t *) (void *) disk;
    MAGIC_CHECK (self, DISK_MAGIC);
    return self;
}

static disk_file_t *s_file_new (int fd)
{
    disk_file_t *file = mem_calloc (1, sizeof *file);
    file->fd = fd;
    return file;
}

static int s_open (disk_t *disk, const char *name, disk_mode_t mode, disk_file_t **file)
{
    int flags = O_CLOEXEC | (mode == DISK_READ ? O_RDONLY : O_RDWR);
    if (mode == DISK_CREATE)
        flags |= O_CREAT | O_TRUNC;

    int fd = openat (s_self (disk)->directory_fd, name, flags, 0600);
    if (fd < 0)
        return -errno;
    *file = s_file_new (fd);
    return 0;
}

static void s_close (disk_t *disk, disk_file_t *file)
{
    if (!file)
        return;
    if (file->locks)
        flock (s_self (disk)->directory_fd, LOCK_UN);
    close (file->fd);
    free (file);
}

static ssize_t s_read (disk_t *disk, disk_file_t *file, void *bytes, size_t size, uint64_t offset)
{
    (void) disk;
    size_t done = 0;
    while (done < size) {
        ssize_t n = pread (file->fd, (char *) bytes + done, size - done, (off_t) (offset + done));
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return -errno;
        if (n == 0)
            break;
        done += (size_t) n;
    }
    return (ssize_t) done;
}

static int s_write (disk_t *disk, disk_file_t *file, const void *bytes, size_t size, uint64_t offset)
{
    (void) disk;
    size_t done = 0;
    while (done < size) {
        ssize_t n = pwrite (file->fd, (const char *) bytes + done, size - done, (off_t) (offset + done));
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return -errno;
        if (n == 0)
            return -EIO;
        done += (size_t) n;
    }
    return 0;
}

static int s_sync (disk_t *disk, disk_file_t *file)
{
    (void) disk;
    return fdatasync (file->fd) == 0 ? 0 : -errno;
}

static int s_forget (disk_t *disk, disk_file_t *file)
{
    (void) disk;
    return -posix_fadvise (file->fd, 0, 0, POSIX_FADV_DONTNEED);
}

static int s_size (disk_t *disk, disk_file_t *file, uint64_t *size)
{
    (void) disk;
    struct stat status;
    if (fstat (file->fd, &status) != 0)
        return -errno;
    *size = (uint64_t) status.st_size;
    return 0;
}

static int s_rename (disk_t *disk, const char *from, const char *to)
{
    int directory = s_self (disk)->directory_fd;
    return renameat (directory, from, directory, to) == 0 ? 0 : -errno;
}

static int s_remove (disk_t *disk, const char *name)
{
    return unlinkat (s_self (disk)->directory_fd, name, 0) == 0 ? 0 : -errno;
}

static int s_sync_directory (disk_t *disk)
{
    return fsync (s_self (disk)->directory_fd) == 0 ? 0 : -errno;
}

static int s_list (disk_t *disk, void (*visit) (void *arg, const char *name), void *arg)
{
    /* The directory is opened again, because a copy of the descriptor would share its position. */
    int fd = openat (s_self (disk)->directory_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    DIR *directory = fdopendir (fd);
    if (!directory) {
        int rc = -errno;
        close (fd);
        return rc;
    }

    struct dirent *entry;
    errno = 0;
    while ((entry = readdir (directory)) != NULL) {
        if (strcmp (entry->d_name, ".") != 0 && strcmp (entry->d_name, "..") != 0)
            visit (arg, entry->d_name);
        errno = 0;
    }

    int rc = -errno;
    closedir (directory);
    return rc;
}

/* Returns the pid that the owner of the lock has written into the file; 0 if it cannot be read. */
static long s_read_pid (int fd)
{
    char text[32];
    ssize_t n = pread (fd, text, sizeof text - 1, 0);
    if (n <= 0)
        return 0;
    text[n] = '\0';
    return strtol (text, NULL, 10);
}

/* flock releases the lock with the last descriptor, also if the process is killed.  The directory is locked,
 * too, because the file can be removed.  Some file systems cannot lock directories, which is not an error. */
static int s_lock (disk_t *disk, const char *name, disk_file_t **file, long *pid)
{
    *pid = 0;
    int directory = s_self (disk)->directory_fd;
    int fd = openat (directory, name, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    if (flock (fd, LOCK_EX | LOCK_NB) != 0) {
        int rc = -errno;
        *pid = s_read_pid (fd);
        close (fd);
        return rc;
    }

    bool locks = flock (directory, LOCK_EX | LOCK_NB) == 0;
    if (!locks && errno == EWOULDBLOCK) {
        close (fd);
        return -EWOULDBLOCK;
    }

    /* The pid is only for an error message, so the log can be opened even if the disk is full. */
    char text[32];
    int size = snprintf (text, sizeof text, "%ld\n", (long) getpid());
    if (ftruncate (fd, 0) == 0 && pwrite (fd, text, (size_t) size, 0) != size)
        (void) !ftruncate (fd, 0);
    *file = s_file_new (fd);
    (*file)->locks = locks;
    return 0;
}

static void s_destroy (disk_t **disk_p)
{
    if (!*disk_p)
        return;
    s_posix_t *self = s_self (*disk_p);
    *disk_p = NULL;
    MAGIC_CLEAR (self, DISK_MAGIC);
    close (self->directory_fd);
    free (self->directory);
    free (self);
}

/* Creates the directory if it does not exist.  Its name must be durable before anything in it.  This is also
 * ensured for an existing directory, because the process that created it may have been killed too early. */
static int s_make_directory (const char *directory)
{
    bool made = mkdir (directory, 0700) == 0;
    if (!made && errno != EEXIST)
        return errno;

    char *copy = mem_strdup (directory);
    int fd = open (dirname (copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    free (copy);
    if (fd < 0)
        return made ? errno : 0;

    int rc = fsync (fd) == 0 ? 0 : errno;
    close (fd);

    /* The parent of an existing directory may be one that cannot be forced, so there only a real fault
     * counts. */
    return made || rc == EIO ? rc : 0;
}

disk_t *disk_posix_new (const char *directory, int create, int *error_number)
{
    *error_number = create ? s_make_directory (directory) : 0;
    if (*error_number != 0)
        return NULL;
    int fd = open (directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        *error_number = errno;
        return NULL;
    }

    s_posix_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, DISK_MAGIC);
    self->directory_fd = fd;
    self->directory = mem_strdup (directory);
    self->table = (disk_t){.directory = self->directory,
                           .open = s_open,
                           .close = s_close,
                           .read = s_read,
                           .write = s_write,
                           .sync = s_sync,
                           .forget = s_forget,
                           .size = s_size,
                           .rename = s_rename,
                           .remove = s_remove,
                           .sync_directory = s_sync_directory,
                           .list = s_list,
                           .lock = s_lock,
                           .destroy = s_destroy};
    return &self->table;
}
