#include "config.h"

#include "listen/own_key.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "daemon/report.h"

enum { LINE_MAX_SIZE = KEY_TEXT + 512 + ENDPOINT_MAX };

static void s_line (const own_key_t *self, const char *public_key, char line[LINE_MAX_SIZE])
{
    bool tcp = strncmp (self->endpoint, "tcp://", 6) == 0;
    snprintf (line, LINE_MAX_SIZE, "%s %s %s%s%.400s%s%s", public_key, role_name (self->role), self->name,
              *self->rms ? " rm=" : "", self->rms, tcp ? " at=" : "", tcp ? self->endpoint : "");
}

int own_key_use (const own_key_t *self, bool init, net_t *net, errinfo_t *error)
{
    key_pair_t pair;
    char beside[PATH_MAX], whose[64], line[LINE_MAX_SIZE];
    const char *file = self->file ? self->file : beside;
    const char *keyring = self->keyring ? self->keyring : SYSCONF_DIR "/keyring";
    if (self->insecure) {
        report_line (REPORT_WARNING, NULL,
                     "insecure = 1: TCP connections are not encrypted, and everybody who can connect can end "
                     "transactions and run SQL");
        return TXC_OK;
    }
    snprintf (beside, sizeof beside, "%s.key", self->folder);
    snprintf (whose, sizeof whose, "%s %s", role_name (self->role), self->name);
    int rc =
        access (file, F_OK) == 0 ? key_load (file, &pair, error) : key_create (file, whose, &pair, error);
    if (rc)
        return rc;
    rc = net_use_keys (net, file, keyring, false, error);
    if (rc == TXC_OK && net_owner (net, pair.public_key))
        return TXC_OK;
    s_line (self, pair.public_key, line);
    if (init) { /* the keyring may come later */
        puts (line);
        return TXC_OK;
    }
    if (rc && access (keyring, F_OK) == 0)
        return rc; /* it cannot be read, and may well have the key */
    report_line (
        REPORT_WARNING, NULL,
        "%s does not have the key of this process: add this line there, on every machine, and reload "
        "the daemons: %s",
        keyring, line);
    return rc;
}
