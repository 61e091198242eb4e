/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "net/keyring.h"

#include <errno.h>
#include <fcntl.h>
#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zmq.h>

#include "base/buffer.h"
#include "base/mem.h"
#include "core/protocol/kv_items.h"
#include "net/endpoint.h"
#include "os/secret.h"

enum { KEY_BYTES = 32 };
enum { DEFAULT_QUOTA = 1000, DEFAULT_CONNECTIONS = 1000, DEFAULT_TIMEOUT_S = 3600 };

#define SPACES " \t\r"

struct keyring {
    uint64_t digest;
    size_t n;
    principal_t *principals;
};

static const char *const s_roles[] = {"?", "replica", "agent", "client", "operator", "monitor"};

const char *role_name (role_t role)
{
    return s_roles[role];
}

role_t role_of_name (const char *name)
{
    for (role_t role = ROLE_REPLICA; role <= ROLE_MONITOR; role++)
        if (strcmp (name, s_roles[role]) == 0)
            return role;
    return ROLE_NONE;
}

/* --- files ------------------------------------------------------------------------- */

/* Cuts the next line off a text; NULL at its end.  Comments and empty lines are skipped. */
static char *s_line (char **text, unsigned *number)
{
    for (char *line; (line = strsep (text, "\n")) != NULL;) {
        ++*number;
        line += strspn (line, SPACES);
        if (*line && strcmp (line, "#") != 0 && strncmp (line, "# ", 2) != 0)
            return line;
    }
    return NULL;
}

static bool s_is_key (const char *text)
{
    uint8_t bytes[KEY_BYTES];
    return strlen (text) == KEY_TEXT && zmq_z85_decode (bytes, text) != NULL;
}

/* --- the keyring --------------------------------------------------------------------- */

/* True if this item is in a list that is separated by commas. */
static bool s_list_has (const char *list, const char *item)
{
    size_t size = strlen (item);
    if (size == 0)
        return false;

    for (const char *at = list; (at = strstr (at, item)) != NULL; at += size)
        if ((at == list || at[-1] == ',') && (at[size] == ',' || !at[size]))
            return true;
    return false;
}

uint64_t principal_id (role_t role, const char *name)
{
    char padded[AGENT_NAME_MAX + 1] = {0};
    copy_text (padded, sizeof padded, name);
    return digest64 ((uint64_t) role, padded, sizeof padded) | 1;
}

bool principal_has_rm (const principal_t *self, const char *rm)
{
    return s_list_has (self->rms, rm);
}

bool principal_is_at (const principal_t *self, const char *endpoint)
{
    return s_list_has (self->endpoints, endpoint);
}

static bool s_has_prefix_of (const char *list, const char *name)
{
    for (const char *at = list; *at;) {
        size_t size = strcspn (at, ",");
        if (strncmp (name, at, size) == 0)
            return true;
        at += size + (at[size] == ',');
    }
    return false;
}

bool principal_may_use (const principal_t *self, const char *name, bool changes)
{
    return s_has_prefix_of (self->names, name) || (!changes && s_has_prefix_of (self->readable, name));
}

static bool s_is_endpoint (const char *text)
{
    return endpoint_parse (text, false, NULL, NULL) == TXC_OK;
}

static bool s_is_count (const char *text)
{
    bool has_only_digits = text[strspn (text, "0123456789")] == '\0';
    return has_only_digits && *text != '\0' && *text != '0' && strlen (text) <= 9;
}

/* QUOTA and those after it are numbers, and the others are lists. */
enum { RM, AT, NAMES, READ, QUOTA, CONNECTIONS, BRANCHES, TIMEOUT, GATEWAYS, ATTRIBUTES };

/* The attributes that can follow the name in a line of the keyring. */
static const struct {
    const char *key;
    role_t first, last; /* the roles that can have it */
    bool (*is_valid) (const char *item);
    const char *usage;
} s_attributes[ATTRIBUTES] = {
    [RM] = {"rm=", ROLE_AGENT, ROLE_OPERATOR, name_is_valid,
            "write rm=NAME,... once, for an agent, a client or an operator"},
    [AT] = {"at=", ROLE_REPLICA, ROLE_AGENT, s_is_endpoint,
            "write at=ENDPOINT,... once, for a replica or an agent"},
    [NAMES] = {"names=", ROLE_CLIENT, ROLE_OPERATOR, kv_name_is_valid,
               "write names=/PREFIX,... once, for a client or an operator"},
    [READ] = {"read=", ROLE_CLIENT, ROLE_OPERATOR, kv_name_is_valid,
              "write read=/PREFIX,... once, for a client or an operator"},
    [QUOTA] = {"quota=", ROLE_CLIENT, ROLE_OPERATOR, s_is_count,
               "write quota=NUMBER once, from 1, for a client or an operator"},
    [CONNECTIONS] = {"connections=", ROLE_REPLICA, ROLE_MONITOR, s_is_count,
                     "write connections=NUMBER once, from 1"},
    [BRANCHES] = {"branches=", ROLE_CLIENT, ROLE_OPERATOR, s_is_count,
                  "write branches=NUMBER once, from 1, for a client or an operator"},
    [TIMEOUT] = {"timeout=", ROLE_CLIENT, ROLE_OPERATOR, s_is_count,
                 "write timeout=SECONDS once, from 1 and without a unit, for a client or an operator"},
    [GATEWAYS] = {"gates=", ROLE_MONITOR, ROLE_MONITOR, s_is_count,
                  "write gates=NUMBER once, from 1, for a monitor"},
};

/* Notes one word behind the name.  NULL, or what is wrong. */
static const char *s_parse_attribute (const char *word, role_t role, const char *values[ATTRIBUTES])
{
    size_t i = 0;
    while (i < ATTRIBUTES && strncmp (word, s_attributes[i].key, strlen (s_attributes[i].key)) != 0)
        i++;
    if (i == ATTRIBUTES)
        return "only rm=, at=, names=, read=, quota=, connections=, branches=, timeout= and gates= can "
               "follow the name";

    bool valid = !*values[i] && role >= s_attributes[i].first && role <= s_attributes[i].last;
    values[i] = word + strlen (s_attributes[i].key);
    char *copy = strdup (values[i]), *rest = copy;
    if (!copy)
        return txc_strerror (TXC_ENOMEM);

    const char *separators = i >= QUOTA ? "" : ",";
    for (char *item; valid && (item = strsep (&rest, separators)) != NULL;)
        valid = s_attributes[i].is_valid (item);
    free (copy);
    return valid ? NULL : s_attributes[i].usage;
}

static uint32_t s_count_or (const char *text, uint32_t otherwise)
{
    return *text ? (uint32_t) strtoul (text, NULL, 10) : otherwise;
}

/* Reads a line.  NULL, or what is wrong. */
static const char *s_parse (char *line, principal_t *principal)
{
    char *save;
    char *key = strtok_r (line, SPACES, &save);
    char *role = strtok_r (NULL, SPACES, &save);
    char *name = strtok_r (NULL, SPACES, &save);
    if (!name || !s_is_key (key))
        return "write KEY ROLE NAME [rm=NAME,...] [at=ENDPOINT,...]; a comment begins with '# '";

    copy_text (principal->key, sizeof principal->key, key);
    principal->role = role_of_name (role);
    if (principal->role == ROLE_NONE)
        return "the role must be replica, agent, client, operator or monitor";
    if (!name_is_valid (name))
        return "a name must have 1 to 31 characters of a-z, 0-9, '_' and '-'";

    copy_text (principal->name, sizeof principal->name, name);
    const char *values[ATTRIBUTES] = {"", "", "", "", "", "", "", "", ""}, *wrong;
    for (char *word; (word = strtok_r (NULL, SPACES, &save)) != NULL;)
        if ((wrong = s_parse_attribute (word, principal->role, values)) != NULL)
            return wrong;

    principal->rms = strdup (values[RM]);
    principal->endpoints = strdup (values[AT]);
    principal->names = strdup (values[NAMES]);
    principal->readable = strdup (values[READ]);
    if (!principal->rms || !principal->endpoints || !principal->names || !principal->readable)
        return txc_strerror (TXC_ENOMEM);

    principal->max_connections = s_count_or (values[CONNECTIONS], DEFAULT_CONNECTIONS);
    principal->gates = s_count_or (values[GATEWAYS], 0);
    uint32_t timeout_s = s_count_or (values[TIMEOUT], DEFAULT_TIMEOUT_S);
    principal->grant =
        (key_grant_t){.key = key_digest (principal->key),
                      .quota = s_count_or (values[QUOTA], DEFAULT_QUOTA),
                      .branches = s_count_or (values[BRANCHES], 0),
                      .timeout_ms = timeout_s < UINT32_MAX / 1000 ? 1000 * timeout_s : UINT32_MAX,
                      .is_operator = principal->role == ROLE_OPERATOR};
    principal->id = principal_id (principal->role, principal->name);
    return NULL;
}

static void s_principal_fini (principal_t *self)
{
    free (self->rms);
    free (self->endpoints);
    free (self->names);
    free (self->readable);
}

const char *keyring_check (const char *line)
{
    principal_t principal = {.role = ROLE_NONE};
    char *copy = mem_strdup (line);
    const char *wrong = s_parse (copy, &principal);
    free (copy);
    s_principal_fini (&principal);
    return wrong;
}

/* Adds a principal.  Returns NULL, or what is wrong. */
static const char *s_add (keyring_t *self, const principal_t *principal)
{
    /* The array doubles whenever its length is a power of two. */
    if ((self->n & (self->n - 1)) == 0) {
        principal_t *principals =
            realloc (self->principals, (self->n ? 2 * self->n : 1) * sizeof *principals);
        if (!principals)
            return txc_strerror (TXC_ENOMEM);
        self->principals = principals;
    }
    self->principals[self->n++] = *principal;
    return NULL;
}

static int s_compare_keys (const void *one, const void *other)
{
    return strcmp (one, other);
}

/* For tdestroy: a tree of keys does not own them. */
static void s_keep_key (void *key)
{
    (void) key;
}

/* Adds a key to a tree of tsearch.  Returns NULL, or what is wrong. */
static const char *s_note_key (void **keys, const char *key)
{
    const char *const *found = tsearch (key, keys, s_compare_keys);
    if (!found)
        return txc_strerror (TXC_ENOMEM);
    return *found == key ? NULL : "another line has the same key";
}

/* Adds the lines of a text, and destroys the text.  Returns NULL, or what is wrong in the line *number. */
static const char *s_add_lines (keyring_t *self, char *text, unsigned *number)
{
    const char *wrong = NULL;
    void *keys = NULL;
    for (char *line; !wrong && (line = s_line (&text, number)) != NULL;) {
        principal_t principal = {.role = ROLE_NONE};
        wrong = s_parse (line, &principal);
        if (!wrong)
            wrong = s_note_key (&keys, line); /* s_parse has cut the line behind its key */
        if (!wrong)
            wrong = s_add (self, &principal);
        if (wrong)
            s_principal_fini (&principal);
    }
    tdestroy (keys, s_keep_key);
    return wrong;
}

keyring_t *keyring_of_text (const char *text, size_t size, const char *name, errinfo_t *error)
{
    keyring_t *self = calloc (1, sizeof *self);
    char *lines = strdup (text); /* The parser cuts its text into words. */
    if (!self || !lines) {
        free (self);
        free (lines);
        error_no_memory (error);
        return NULL;
    }

    self->digest = keyring_digest_of (text, size);
    unsigned number = 0;
    const char *wrong = strlen (text) == size ? s_add_lines (self, lines, &number) : "the file has NUL bytes";
    free (lines);
    if (wrong) {
        error_set (error, TXC_ECONFIG, "%.100s:%u: %s", name, number, wrong);
        keyring_destroy (&self);
    }
    return self;
}

keyring_t *keyring_load (const char *file, errinfo_t *error)
{
    char *text;
    const char *why = input_read (file, INPUT_4_MIB, &text);
    if (why) {
        error_set (error, errno ? TXC_EIO : TXC_ECONFIG, "cannot read the keyring %.150s: %s", file, why);
        return NULL;
    }

    keyring_t *self = keyring_of_text (text, strlen (text), file, error);
    free (text);
    return self;
}

static void s_append (buffer_t *text, const char *before, const char *value)
{
    if (!*value)
        return;
    buffer_add (text, before, strlen (before));
    buffer_add (text, value, strlen (value));
}

blob_t *keyring_export_agents (const keyring_t *self)
{
    buffer_t text = {0};
    for (size_t i = 0; i < self->n; i++) {
        const principal_t *principal = &self->principals[i];
        if (principal->role != ROLE_AGENT)
            continue;
        s_append (&text, "\n", principal->key);
        s_append (&text, " agent ", principal->name);
        s_append (&text, " rm=", principal->rms);
        s_append (&text, " at=", principal->endpoints);
    }

    buffer_add (&text, "\n", 1);
    blob_t *lines = blob_new (text.bytes, text.size);
    free (text.bytes);
    return lines;
}

/* Drops the agents of self, and moves those of `other` there.  self must have room for them. */
static void s_move_agents (keyring_t *self, keyring_t *other)
{
    size_t n_kept = 0;
    for (size_t i = 0; i < self->n; i++)
        if (self->principals[i].role == ROLE_AGENT)
            s_principal_fini (&self->principals[i]);
        else
            self->principals[n_kept++] = self->principals[i];

    self->n = n_kept;
    for (size_t i = 0; i < other->n; i++)
        if (other->principals[i].role == ROLE_AGENT) {
            self->principals[self->n++] = other->principals[i];
            other->principals[i] = (principal_t){.role = ROLE_NONE};
        }
}

bool keyring_import_agents (keyring_t *self, const blob_t *lines)
{
    unsigned number = 0;
    keyring_t *other = calloc (1, sizeof *other);
    char *text = strndup ((const char *) blob_data (lines), blob_size (lines));
    bool is_valid = other && text && !s_add_lines (other, text, &number);
    principal_t *principals =
        is_valid ? realloc (self->principals, (self->n + other->n + 1) * sizeof *principals) : NULL;
    if (principals) {
        self->principals = principals;
        s_move_agents (self, other);
    }

    free (text);
    keyring_destroy (&other);
    return principals != NULL;
}

void keyring_destroy (keyring_t **self_p)
{
    keyring_t *self = *self_p;
    if (!self)
        return;
    *self_p = NULL;
    for (size_t i = 0; i < self->n; i++)
        s_principal_fini (&self->principals[i]);
    free (self->principals);
    free (self);
}

uint64_t keyring_digest (const keyring_t *self)
{
    return self->digest;
}

uint64_t keyring_digest_of (const char *text, size_t size)
{
    return digest64 (size, text, size);
}

bool keyring_has_agent_for (const keyring_t *self, const char *rm)
{
    for (size_t i = 0; i < self->n; i++)
        if (self->principals[i].role == ROLE_AGENT && principal_has_rm (&self->principals[i], rm))
            return true;
    return false;
}

const principal_t *keyring_find (const keyring_t *self, const char *key)
{
    for (size_t i = 0; i < self->n; i++)
        if (strcmp (self->principals[i].key, key) == 0)
            return &self->principals[i];
    return NULL;
}

const principal_t *keyring_nth (const keyring_t *self, size_t i)
{
    return i < self->n ? &self->principals[i] : NULL;
}

const principal_t *keyring_find_digest (const keyring_t *self, uint64_t digest)
{
    const principal_t *principal;
    for (size_t i = 0; (principal = keyring_nth (self, i)) != NULL; i++)
        if (principal->grant.key == digest)
            return principal;
    return NULL;
}

bool keyring_has_all (const keyring_t *self, const keyring_t *old)
{
    /* Without memory a key seems to be missing, which is the safe answer. */
    void *keys = NULL;
    for (size_t i = 0; i < self->n; i++)
        s_note_key (&keys, self->principals[i].key);

    bool has_all = true;
    for (size_t i = 0; has_all && i < old->n; i++) {
        const char *const *key = tfind (old->principals[i].key, &keys, s_compare_keys);
        const principal_t *principal = key ? (const void *) (*key - offsetof (principal_t, key)) : NULL;
        has_all = principal && principal->id == old->principals[i].id;
    }
    tdestroy (keys, s_keep_key);
    return has_all;
}

const principal_t *keyring_at (const keyring_t *self, const char *endpoint, unsigned turn)
{
    unsigned count = 0;
    for (size_t i = 0; i < self->n; i++)
        if (s_list_has (self->principals[i].endpoints, endpoint))
            count++;
    if (count == 0)
        return NULL;

    unsigned to_skip = turn % count;
    for (size_t i = self->n; i-- > 0;) {
        if (!s_list_has (self->principals[i].endpoints, endpoint))
            continue;
        if (to_skip == 0)
            return &self->principals[i];
        to_skip--;
    }
    return NULL;
}

/* --- secret keys ---------------------------------------------------------------------- */

bool key_of_secret (const char *secret, key_pair_t *pair)
{
    if (!s_is_key (secret) || zmq_curve_public (pair->public_key, secret) != 0)
        return false;
    copy_text (pair->secret_key, sizeof pair->secret_key, secret);
    return true;
}

bool key_draw (key_pair_t *pair)
{
    return zmq_curve_keypair (pair->public_key, pair->secret_key) == 0;
}

int key_load (const char *file, key_pair_t *pair, errinfo_t *error)
{
    char *text;
    const char *why = secret_read (file, INPUT_64_KIB, &text);
    if (why)
        return error_set (error, TXC_ECONFIG, "cannot read the key %.150s: %s", file, why);

    size_t size = strlen (text);
    char *rest = text;
    unsigned number = 0;
    char *line = s_line (&rest, &number);
    if (line)
        line[strcspn (line, SPACES)] = '\0';
    bool valid = line && key_of_secret (line, pair);
    explicit_bzero (text, size);
    free (text);
    return valid ? TXC_OK
                 : error_set (error, TXC_ECONFIG, "%.160s: there is no secret key in this file", file);
}

int key_create (const char *file, const char *whose, key_pair_t *pair, errinfo_t *error)
{
    if (!key_draw (pair))
        return error_set (error, TXC_EIO, "libzmq was built without CURVE: %s", zmq_strerror (errno));
    int fd = open (file, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return error_set (error, errno == EEXIST ? TXC_ELOCKED : TXC_EIO, "%.160s: %s", file,
                          strerror (errno));

    char text[256];
    int size = snprintf (text, sizeof text,
                         "# The secret key of %.80s. Keep it secret: its owner is whoever can read it.\n%s\n",
                         whose, pair->secret_key);
    bool written = write (fd, text, (size_t) size) == size && fsync (fd) == 0;
    explicit_bzero (text, sizeof text);
    int reason = errno;
    close (fd);
    if (written)
        return TXC_OK;
    unlink (file);
    return error_set (error, TXC_EIO, "%.160s: %s", file, strerror (reason));
}

uint64_t key_digest (const char *key)
{
    return digest64 (0, key, KEY_TEXT) | 1;
}
