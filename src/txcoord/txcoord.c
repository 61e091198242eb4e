/* SPDX-License-Identifier: Apache-2.0 */
/* txcoord - the coordinator daemon: command line, start and end, exit codes. */
#include "config.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "daemon/resources.h"
#include "daemon/notify.h"
#include "os/program.h"
#include "daemon/report.h"
#include "os/system.h"
#include "net/endpoint.h"
#include "txcoord/coord.h"
#include "wire/codec.h"

/* The exit codes are those of sysexits.h.  The systemd unit does not restart the daemon after EXIT_CONFIG. */
enum { EXIT_IO = 74, EXIT_CONFIG = 78 };

enum {
    CHECKPOINT_MS = 10000,
    LINGER_MS = 300,
    OWN_FILES = 128 /* descriptors for the log, and for connections to other replicas */
};

static void s_report_net (void *arg, const char *text)
{
    (void) arg;
    report_line (REPORT_WARNING, NULL, "%s", text);
}

static int s_listen (coord_t *self, bool only_creates_log, errinfo_t *error)
{
    net_config_t config = {
        .max_routes = (uint32_t) config_int (self->config, "coordinator/max_peers"),
        .max_frame = PEER_FRAME_MAX,
        .linger_ms = LINGER_MS,
        .report = s_report_net,
    };
    resources_raise_limit (config.max_routes + OWN_FILES);
    bool insecure = config_bool (self->config, "coordinator/insecure");
    self->net = net_new (&config);
    if (!self->net)
        return error_set (error, TXC_EIO, "cannot create a ZeroMQ context: %s", strerror (errno));

    int rc = coord_config_keys (self->config, &self->group, self->net,
                                only_creates_log ? OWN_KEY_INIT : OWN_KEY_SERVE, error);
    if (rc)
        return rc;

    const char *endpoint;
    for (size_t i = 0; !only_creates_log && (endpoint = config_nth (self->config, "coordinator/listen", i));
         i++) {
        rc = net_bind (self->net, endpoint, insecure, error);
        if (rc == TXC_OK)
            rc = endpoint_permit (endpoint, config_string (self->config, "coordinator/socket_mode"),
                                  config_string (self->config, "coordinator/socket_group"), error);
        if (rc)
            return rc;
        report_line (REPORT_NOTICE, NULL, "listening on %s", net_endpoint (self->net, i));
    }
    return TXC_OK;
}

static void s_lock_lost (const char *lock, uint64_t session, const char *client)
{
    report_line (REPORT_NOTICE, NULL,
                 "session %" PRIx64 " (%s) loses the lock %s, and any others: its lease has ended", session,
                 *client ? client : "its process is not known", lock);
}

/* Sets up the signals, the replica, the log and the sockets, before the first event. */
static int s_open (coord_t *self, bool init, bool force, errinfo_t *error)
{
    self->started_ms = clock_ms();
    self->signal_fd = signals_open();
    if (self->signal_fd < 0)
        return error_set (error, TXC_EIO, "cannot create a signalfd: %s", strerror (errno));

    /* The numbers of a new cluster and a new disk are made odd, because 0 means "none". */
    bool join = config_bool (self->config, "group/join") && !force;
    self->group = (replica_config_t){.seed = random64(),
                                     .new_cluster = join ? 0 : random64() | 1,
                                     .new_disk = random64() | 1,
                                     .codec = &record_codec,
                                     .applied = coord_activity_applied,
                                     .applied_arg = self,
                                     .lock_lost = s_lock_lost};
    coord_config_replica (self->config, &self->group);
    self->settings = coord_config_lease_digest (&self->group);
    self->activity.recent = activity_new (clock_wall_ms());
    self->replica = replica_new (&self->group);

    int rc = coord_log_open (self, init, error);
    return rc ? rc : s_listen (self, init || force, error);
}

/* Writes a last checkpoint, which only makes the next start faster.  A failure loses nothing. */
static void s_checkpoint (coord_t *self)
{
    uint64_t end_ms = clock_ms() + CHECKPOINT_MS;
    int fd = log_fd (self->log), rc;
    do {
        rc = coord_log_checkpoint (self); /* TXC_PENDING: an earlier checkpoint must end first */
        while (log_is_checkpointing (self->log) && clock_ms() < end_ms) {
            net_poll (self->net, &fd, NULL, 1, 10);

            /* This call also clears the log's eventfd. */
            log_durable (self->log);
        }
    } while (rc == TXC_PENDING && clock_ms() < end_ms);

    if (rc)
        report_line (REPORT_WARNING, NULL,
                     "cannot write the last checkpoint: %s; nothing is lost, but the next start takes longer",
                     txc_strerror (rc));
}

static void s_close (coord_t *self)
{
    net_destroy (&self->net);
    if (self->log)
        log_close (&self->log);
    coord_admin_fini (self);
    coord_log_fini (self);
    update_fini (&self->update);
    replica_destroy (&self->replica);
    activity_destroy (&self->activity.recent);
    config_destroy (&self->config);
}

static int s_exit_status (int rc)
{
    if (rc == TXC_OK)
        return EXIT_SUCCESS;
    return rc == TXC_ECONFIG ? EXIT_CONFIG : EXIT_IO;
}

/* --- when a majority is lost for good ------------------------------------------------------ */

/* Turns this log into a new group of one replica.  The operator confirms with the cluster's name in `word`.
 * The name must be looked up first, so the command cannot be typed out of habit. */
static int s_force (coord_t *self, const char *word, errinfo_t *error)
{
    replica_status_t status;
    char name[17];
    uint64_t cluster, slot;
    replica_status (self->replica, &status);
    uint32_t n_members = status.n_members;
    int rc = replica_force_new_group (self->replica, &cluster); /* in memory only */
    if (rc)
        return error_set (error, TXC_ECONFIG, "--force-new-group: the log belongs to no group");

    snprintf (name, sizeof name, "%016" PRIx64, cluster);
    replica_status (self->replica, &status);
    if (strcmp (word, name) != 0)
        return error_set (error, TXC_ECONFIG,
                          "--force-new-group: this is replica %u of %u of cluster %s, at slot %" PRIu64
                          ". Decisions that only the other replicas have will be lost. If those replicas "
                          "will never run again, use --force-new-group=%s",
                          status.id, n_members, name, status.applied_slot, name);

    rc = coord_log_checkpoint (self);
    int fd = log_fd (self->log);
    while (rc == TXC_OK && !coord_log_checkpointed (self, &slot)) {
        net_poll (self->net, &fd, NULL, 1, 10);
        log_durable (self->log);
        rc = log_error (self->log, error);
    }

    if (rc)
        return error_set (error, rc, "--force-new-group failed, and the log is unchanged: %s",
                          txc_strerror (rc));

    report_line (REPORT_WARNING, NULL,
                 "replica %u is now a group of one: cluster %016" PRIx64 " instead of %s, at slot %" PRIu64
                 ", %u recorded outcomes. It will finish the commits that it knows. txctl in-doubt will list "
                 "the other prepared branches as those of another cluster",
                 status.id, status.cluster, word, status.applied_slot, status.outcomes);
    return TXC_OK;
}

static const char *s_last_words (const coord_t *self, bool init, bool force)
{
    if (force)
        return "now start txcoord without --force-new-group";
    if (!init)
        return "stopped";

    /* A replica that joins a group has drawn no cluster id of its own. */
    bool has_peers = self->group.n_members > 1 || !self->group.new_cluster;
    return has_peers ? "created the log of this replica; now start txcoord without --init"
                     : "created a new log; now start txcoord without --init";
}

static int s_run (coord_t *self, bool init, const char *force)
{
    errinfo_t error;
    int rc = coord_config_check (self->config, &error);
    if (rc == TXC_OK && self->options.check_config) {
        coord_config_replica (self->config, &self->group);
        rc = coord_config_keys (self->config, &self->group, NULL, OWN_KEY_CHECK, &error);
    }
    if (rc == TXC_OK && self->options.check_config) {
        puts ("the configuration is valid");
        return rc;
    }

    if (rc == TXC_OK)
        rc = s_open (self, init, force != NULL, &error);
    if (rc == TXC_OK)
        rc = force ? s_force (self, force, &error) : coord_loop_run (self, init, &error);
    report_set_label (NULL);
    if (rc) {
        report_line (REPORT_ERROR, NULL, "%s", error.text);
        if (rc == TXC_ECORRUPT)
            report_line (REPORT_ERROR, NULL, "%s", coord_log_advice (self));
        notify ("STATUS=%.200s", error.text);
        return rc;
    }

    if (!force)
        s_checkpoint (self);
    rc = log_close (&self->log);
    if (rc)
        report_line (REPORT_ERROR, NULL, "cannot close the log: %s", txc_strerror (rc));
    else
        report_line (REPORT_NOTICE, NULL, "%s", s_last_words (self, init, force != NULL));
    return rc;
}

/* Runs txcoord-dev in place of this process.  That program is separate, because it loads database drivers. */
static int s_run_dev (char **argv)
{
    char *program = program_find ("txcoord-dev");
    if (!program) {
        fputs ("txcoord: the program txcoord-dev is missing: install it beside txcoord (Debian: "
               "txcoord-tools)\n",
               stderr);
        return EXIT_FAILURE;
    }

    argv[0] = program;
    execv (program, argv);
    fprintf (stderr, "txcoord: cannot run %s: %s\n", program, strerror (errno));
    free (program);
    return EXIT_FAILURE;
}

int main (int argc, char **argv)
{
    if (argc > 1 && strcmp (argv[1], "dev") == 0)
        return s_run_dev (argv + 1);

    memory_use_one_heap();
    bool init = false;
    const char *force = NULL;
    const flag_t flags[] = {
        {"init", "create the log of a new replica, and a key, then exit", &init, NULL, NULL},
        {"force-new-group", "go on without a majority of the replicas; see txcoord(8)", NULL, &force, "ID"},
        {0}};
    const daemon_t daemon = {
        .name = "txcoord",
        .summary = "coordinator of distributed transactions",
        .more_usage = "       txcoord dev URL...     try txcoord on your databases; see txcoord dev --help\n",
        .file = SYSCONF_DIR "/txcoord.cfg",
        .keys = coord_keys,
        .points = coord_crash_points,
        .flags = flags,
    };

    coord_t self = {.signal_fd = -1};
    int status;
    self.config = options_start (&daemon, argc, argv, &self.options, &status);
    if (!self.config && argc == 1 && access (daemon.file, F_OK) != 0)
        fputs ("To try txcoord without a configuration, run: txcoord dev\n", stderr);
    if (!self.config)
        return status;

    self.watchdog_ms = notify_watchdog_ms();
    update_init (&self.update);
    self.update.refused = report_refused;
    status = s_exit_status (s_run (&self, init, force));
    s_close (&self);
    return status;
}
