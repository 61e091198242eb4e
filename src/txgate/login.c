/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txgate/login.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "os/file.h"
#include "os/secret.h"
#include "os/system.h"

/* Nothing limits the rate of guesses, so a token must be long. */
enum { TOKEN_MIN = 32, TOKEN_MAX = 256 };

/* These characters need no escape in a link or a header. */
static const char s_token_characters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._";

static char s_token[SECRET_SIZE];  /* "": there is none */
static char s_made_file[PATH_MAX]; /* "": txgate has not chosen the token's file itself */

/* --- the token ---------------------------------------------------------------------------- */

/* Returns 0, or the errno of a failure. */
static int s_create_token (const char *file)
{
    char line[TOKEN_MAX];
    snprintf (line, sizeof line, "%016" PRIx64 "%016" PRIx64 "%016" PRIx64 "\n", random64(), random64(),
              random64());
    return tool_file_create (file, 0600, line);
}

int login_load_token (const char *file, errinfo_t *error)
{
    int failure = s_create_token (file);
    if (failure && failure != EEXIST)
        return error_set (error, TXC_ECONFIG, "cannot write the console's token to %s: %s", file,
                          strerror (failure));

    const char *why = secret_read_line (file, s_token);
    if (why)
        return error_set (error, TXC_ECONFIG, "cannot read the console's token from %s: %s", file, why);

    size_t size = strlen (s_token);
    if (size >= TOKEN_MIN && size <= TOKEN_MAX && strspn (s_token, s_token_characters) == size)
        return TXC_OK;

    s_token[0] = '\0';
    return error_set (error, TXC_ECONFIG,
                      "a token has %d to %d letters, digits and - . _: to get a new one, delete %s",
                      TOKEN_MIN, TOKEN_MAX, file);
}

/* systemd gives the service a directory, which it empties at each start.  The temporary directory belongs to
 * all users, so the file needs a name there that nobody can guess. */
const char *login_make_token (errinfo_t *error)
{
    const char *runtime = getenv ("RUNTIME_DIRECTORY"), *temporary = getenv ("TMPDIR");
    if (runtime && *runtime) {
        snprintf (s_made_file, sizeof s_made_file, "%s/console.token", runtime);
        unlink (s_made_file);
    } else
        snprintf (s_made_file, sizeof s_made_file, "%s/txgate-%016" PRIx64 ".token",
                  temporary && *temporary ? temporary : "/tmp", random64());
    return login_load_token (s_made_file, error) == TXC_OK ? s_made_file : nullptr;
}

void login_remove_token (void)
{
    if (s_made_file[0])
        unlink (s_made_file);
}

const char *login_token (void)
{
    bool is_replaced_by_keys = s_made_file[0] && keys_are_used();
    return s_token[0] && !is_replaced_by_keys ? s_token : nullptr;
}

/* --- one request -------------------------------------------------------------------------- */

static bool s_is_token (const char *secret)
{
    const char *token = login_token();
    return token && strlen (secret) == strlen (token) && sodium_memcmp (secret, token, strlen (token)) == 0;
}

bool login_begin (login_t *self, const char *secret)
{
    *self = (login_t){.files.fd = -1};
    if (s_is_token (secret)) {
        self->reader = &self->viewer;
        return true;
    }

    self->rms = key_console_rms (secret);
    if (!self->rms)
        return false;

    /* A Unix socket checks no key, so the request also names the databases. */
    if (*self->rms && key_files_open (&self->files, secret)) {
        self->viewer =
            (admin_viewer_t){.key = self->files.key, .keyring = self->files.keyring, .rms = self->rms};
        self->reader = &self->viewer;
    }
    return true;
}

void login_end (login_t *self)
{
    key_files_close (&self->files);
    free (self->rms);
}
