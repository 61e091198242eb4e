/* SPDX-License-Identifier: Apache-2.0 */
/*
 * settings.h - a daemon's configuration file, checked against a table of keys.
 *
 * The file is ZPL (rfc.zeromq.org/spec/4): sections by an indentation of four
 * spaces, "key = value", # for comments.  Whatever the table does not allow is
 * an error that names file, line and key: an unknown or repeated key, a value
 * out of range, a missing one, and what the parser would silently accept.
 *
 * One thread at a time.
 */
#ifndef CONFIG_SETTINGS_H
#define CONFIG_SETTINGS_H

#include <stddef.h>
#include <stdint.h>

#include "base/error.h"

typedef enum key_type {
    KEY_STRING,   /* any text but the empty one */
    KEY_NAME,     /* [a-z0-9_-], at most 31 */
    KEY_INT,      /* min to max */
    KEY_SIZE,     /* bytes, with K, M, G of 1024; min to max */
    KEY_DURATION, /* ms, s, m, h; a unit is required unless it is 0; min to max in ms */
    KEY_BOOL,     /* 0 or 1 */
    KEY_ENDPOINT, /* tcp://host:port, ipc://path */
    KEY_CHOICE,   /* one of the words in help, "error|warning|info" */
    KEY_FREE      /* the path ends in '?': any other key of this section, which the caller must check */
} key_type_t;

enum {
    KEY_REQUIRED = 1,
    KEY_REPEATABLE = 2,
    KEY_RELOADABLE = 4 /* SIGHUP may change it */
};

/* One key.  Sections come into being by the keys in them.  A '?' in path stands for any one name:
 * "rm/?/plugin" says that every section below rm has a key plugin.  REQUIRED below a '?': in each such
 * section; otherwise in the file. */
typedef struct key {
    const char *path; /* "log/directory" */
    key_type_t type;
    unsigned flags;
    const char *fallback; /* as it would be written in the file; NULL: none */
    int64_t min, max;     /* both 0: not bounded, but never negative */
    /* For KEY_CHOICE, these are the words.  For other keys, it is a hint for the error text, or NULL. */
    const char *help;
} config_key_t;

/* For a table of base/setting.h: its rows as keys, and statements that copy their values from `config` to the
 * fields of *settings. */
#define CONFIG_KEY(type, field, key, kind, fallback, least, most)                                            \
    {key, KEY_##kind, 0, fallback, least, most, NULL},
#define CONFIG_READ(type, field, key, ...) settings->field = (type) config_int (config, key);

typedef struct config config_t;

/* Reads file.  keys ends with a NULL path and outlives the object.  NULL with error set (TXC_ECONFIG; TXC_EIO
 * if the file cannot be read). */
config_t *config_load (const char *file, const config_key_t *keys, errinfo_t *error);
void config_destroy (config_t **self_p);

/* Values.  path is a key of the table with names in the place of '?'; asking for another is a bug.  Where the
 * file has none, the fallback; with no fallback NULL, 0, false.  Strings are valid until the next reload. */
const char *config_string (const config_t *self, const char *path);
int64_t config_int (const config_t *self, const char *path); /* INT; SIZE in bytes; DURATION in ms */
bool config_bool (const config_t *self, const char *path);

/* The index-th value of a repeatable key; NULL behind the last. */
const char *config_nth (const config_t *self, const char *path, size_t index);

/* The name of the index-th section or key below a section, in the file's order; NULL behind the last. */
const char *config_child (const config_t *self, const char *section, size_t index);

/* True if the table has keys below this path. */
bool config_is_section (const config_t *self, const char *path);

/* The line of a key or section in the file; 0 if it is not there. */
unsigned config_line (const config_t *self, const char *path);

/* Reads the file again and takes over what is reloadable.  changed is called for every key whose value
 * differs: applied tells whether it counts from now on, or only after a restart.  On error (as
 * config_load) nothing changes. */
int config_reload (config_t *self, void (*changed) (void *arg, const char *path, bool applied), void *arg,
                   errinfo_t *error);

#endif
