/* SPDX-License-Identifier: Apache-2.0 */
/* init_write.c - writes the directory of each machine, of the applications and of the operator. */
#include "config.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "net/keyring.h"
#include "txctl/init.h"

/* The assembler includes the script as it is. */
__asm__(".section .rodata\n"
        "init_install_script: .incbin \"" INSTALL_SCRIPT "\"\n"
        ".byte 0\n"
        ".previous\n");
extern const char init_install_script[];

#define ALL_MACHINES UINT64_MAX

/* --- keys ----------------------------------------------------------------------------------- */

/* Makes a key, and begins its line in the keyring.  The caller adds the attributes, and ends the line. */
static void s_key (init_t *self, FILE *keyring, const char *below, const char *file, const char *whose)
{
    key_pair_t pair = {0};
    errinfo_t error;
    const char *path = files_path (&self->files, below, file);
    if (!self->files.failed && key_create (path, whose, &pair, &error) != TXC_OK) {
        fprintf (stderr, "txctl: %s\n", error.text);
        self->files.failed = true;
    }
    fprintf (keyring, "%s %s", pair.public_key, whose);
    explicit_bzero (&pair, sizeof pair);
}

/* Grants the databases that have an agent on one of these machines. */
static void s_grant_databases (const init_t *self, FILE *keyring, machine_set_t machines)
{
    const char *before = " rm=";
    for (unsigned i = 0; i < self->n_databases; i++)
        if (self->databases[i].agents & machines) {
            fprintf (keyring, "%s%s", before, self->databases[i].name);
            before = ",";
        }
}

static void s_keys_of_machine (init_t *self, FILE *keyring, unsigned machine)
{
    const char *host = self->machines[machine];
    char whose[32];
    if (machine < self->n_replicas) {
        snprintf (whose, sizeof whose, "replica %u", machine + 1);
        s_key (self, keyring, host, "txcoord.key", whose);
        fprintf (keyring, " at=tcp://%s:%d\n", host, FILES_REPLICA_PORT);
    }
    if (machine_set_has (self->agents, machine)) {
        snprintf (whose, sizeof whose, "agent agent%u", machine + 1);
        s_key (self, keyring, host, "txagent.key", whose);
        s_grant_databases (self, keyring, UINT64_C (1) << machine);
        fprintf (keyring, " at=tcp://%s:%d\n", host, FILES_AGENT_PORT);
    }
    if (machine_set_has (self->gates, machine)) {
        snprintf (whose, sizeof whose, "monitor txgate%u", machine + 1);
        s_key (self, keyring, host, "txgate.key", whose);
        fputs ("\n", keyring);
    }
}

static void s_keys (init_t *self, FILE *keyring)
{
    fputs ("# The public keys of the cluster, and what their owners may do. The same on every machine.\n",
           keyring);
    for (unsigned i = 0; i < self->n_machines; i++)
        s_keys_of_machine (self, keyring, i);
    s_key (self, keyring, INIT_APPLICATION, "application.key", "client application");
    s_grant_databases (self, keyring, ALL_MACHINES);
    fputs (" names=/\n", keyring);
    s_key (self, keyring, FILES_OPERATOR, "operator.key", "operator operator");
    fputs (" names=/\n", keyring);
    if (self->gates) {
        s_key (self, keyring, FILES_OPERATOR, "console.key", "monitor console");
        fputs ("\n", keyring);
    }
}

/* --- configurations ------------------------------------------------------------------------- */

static void s_finish (init_t *self, const char *below, const char *name, text_t *text)
{
    files_create (&self->files, below, name, 0644, text_close (text));
    free (text->bytes);
}

/* A daemon can listen only on an address, so with a host name it listens on all addresses. */
static void s_print_endpoints (FILE *out, const char *daemon, const char *host, int port)
{
    struct in_addr address;
    fprintf (out, "    listen = tcp://%s:%d\n", inet_pton (AF_INET, host, &address) == 1 ? host : "*", port);
    fprintf (out, "    advertise = tcp://%s:%d\n", host, port);
    fprintf (out, "    key = ${CONFIG_DIR}/%s.key\n    keyring = ${CONFIG_DIR}/keyring\n", daemon);
}

static void s_replica (init_t *self, unsigned machine)
{
    text_t text;
    FILE *out = text_open (&text);
    fputs ("# Written by txctl init. The manual page txcoord.cfg(5) explains every key.\n", out);
    fprintf (out, "coordinator\n    replica = %u\n", machine + 1);
    s_print_endpoints (out, "txcoord", self->machines[machine], FILES_REPLICA_PORT);
    fputs ("group\n", out);
    for (unsigned i = 0; i < self->n_replicas; i++)
        fprintf (out, "    member = \"%u tcp://%s:%d\"\n", i + 1, self->machines[i], FILES_REPLICA_PORT);
    fputs ("log\n    directory = ${CONFIG_DIR}/log\n", out);
    s_finish (self, self->machines[machine], "txcoord.cfg", &text);
}

static void s_copy_passwords (init_t *self, const char *host, const char *database)
{
    char from[sizeof INIT_PASSWORDS + RM_NAME_MAX + 1], to[INIT_HOST_MAX + 1 + sizeof from];
    snprintf (from, sizeof from, INIT_PASSWORDS "/%.31s", database);
    snprintf (to, sizeof to, "%.100s/%s", host, from);
    files_make_directory (&self->files, ".", to);
    DIR *list = opendir (files_path (&self->files, ".", from));
    if (!list) {
        files_fail (&self->files, strerror (errno));
        return;
    }
    for (const struct dirent *entry; (entry = readdir (list)) != NULL;) {
        if (entry->d_name[0] == '.')
            continue;
        char *password = files_read (&self->files, from, entry->d_name);
        files_create (&self->files, to, entry->d_name, 0600, password);
        explicit_bzero (password, strlen (password));
        free (password);
    }
    closedir (list);
}

static void s_agent (init_t *self, unsigned machine)
{
    const char *host = self->machines[machine];
    text_t text;
    FILE *out = text_open (&text);
    fputs ("# Written by txctl init. The manual page txagent.cfg(5) explains every key.\n", out);
    fprintf (out, "agent\n    name = agent%u\n", machine + 1);
    s_print_endpoints (out, "txagent", host, FILES_AGENT_PORT);
    for (unsigned i = 0; i < self->n_replicas; i++)
        fprintf (out, "    coordinator = tcp://%s:%d\n", self->machines[i], FILES_REPLICA_PORT);
    fputs ("rm\n", out);

    files_make_directory (&self->files, host, INIT_PASSWORDS);
    for (unsigned i = 0; i < self->n_databases; i++) {
        const init_database_t *database = &self->databases[i];
        if (!machine_set_has (database->agents, machine))
            continue;
        fputs (database->section.bytes, out);
        s_copy_passwords (self, host, database->name);
    }
    s_finish (self, host, "txagent.cfg", &text);
}

/* Writes client.cfg.  key is NULL on a machine, whose keys belong to daemons. */
static void s_client (init_t *self, const char *below, const char *key)
{
    text_t text;
    FILE *out = text_open (&text);
    fputs ("# Written by txctl init. TXCOORD_CONFIG names this file for txctl, txsql and "
           "txgate.\ncoordinator = ",
           out);
    for (unsigned i = 0; i < self->n_replicas; i++)
        fprintf (out, "%stcp://%s:%d", i ? "," : "", self->machines[i], FILES_REPLICA_PORT);
    fputs ("\nkeyring = ${CONFIG_DIR}/keyring\n", out);
    if (key)
        fprintf (out, "key = ${CONFIG_DIR}/%s\n", key);
    s_finish (self, below, "client.cfg", &text);
}

void init_write (init_t *self)
{
    files_make_directory (&self->files, ".", INIT_APPLICATION);
    files_make_directory (&self->files, ".", FILES_OPERATOR);
    for (unsigned i = 0; i < self->n_machines; i++)
        files_make_directory (&self->files, ".", self->machines[i]);

    text_t keyring;
    s_keys (self, text_open (&keyring));
    files_create (&self->files, ".", "keyring", 0644, text_close (&keyring));
    files_create (&self->files, INIT_APPLICATION, "keyring", 0644, keyring.bytes);
    files_create (&self->files, FILES_OPERATOR, "keyring", 0644, keyring.bytes);
    s_client (self, INIT_APPLICATION, "application.key");
    s_client (self, FILES_OPERATOR, "operator.key");
    for (unsigned i = 0; i < self->n_machines; i++) {
        /* A copy would become old, and the next installation would bring revoked keys back. */
        files_link (&self->files, self->machines[i], "keyring", "../keyring");
        s_client (self, self->machines[i], NULL);
        if (i < self->n_replicas)
            s_replica (self, i);
        if (machine_set_has (self->agents, i))
            s_agent (self, i);
        files_create (&self->files, self->machines[i], "install", 0755, init_install_script);
    }
    free (keyring.bytes);
}
