/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "daemon/resources.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "daemon/report.h"

enum {
    WATCH_MS = 1000,
    FILES_AGAIN_MS = 60000, /* between two warnings about descriptors */
    SPARE_FILES = 65536,    /* for connections that have not shown a key yet */
    FIRST_WARNING_MIB = 512
};

void resources_raise_limit (uint32_t need)
{
    struct rlimit files;
    if (getrlimit (RLIMIT_NOFILE, &files) != 0)
        return;

    rlim_t wanted = (rlim_t) need + SPARE_FILES;
    if (files.rlim_cur < wanted) {
        files.rlim_cur = files.rlim_max < wanted ? files.rlim_max : wanted;
        setrlimit (RLIMIT_NOFILE, &files);
        getrlimit (RLIMIT_NOFILE, &files);
    }

    if (files.rlim_cur < need)
        report_line (REPORT_WARNING, NULL,
                     "this process may open %llu files, and can need %u: raise the hard limit of open files "
                     "(LimitNOFILE= in a systemd unit)",
                     (unsigned long long) files.rlim_cur, need);
}

/* A new descriptor gets the lowest free number, so this number is a lower bound of the descriptors in use. */
static bool s_files_run_short (void)
{
    struct rlimit files;
    int fd = open ("/", O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return true;
    close (fd);
    return getrlimit (RLIMIT_NOFILE, &files) == 0 && (rlim_t) fd > files.rlim_cur / 4 * 3;
}

static void s_watch_files (uint64_t now_ms)
{
    static uint64_t quiet_until_ms;
    if (now_ms < quiet_until_ms || !s_files_run_short())
        return;
    quiet_until_ms = now_ms + FILES_AGAIN_MS;
    report_line (REPORT_WARNING, NULL,
                 "this process has used most of its file descriptors: limit the connections of each address "
                 "with a firewall (doc/operations/security.md), or raise the limit of open files");
}

static void s_watch_memory (net_t *net)
{
    static long warn_mib = FIRST_WARNING_MIB;
    struct rusage usage;
    if (getrusage (RUSAGE_SELF, &usage) != 0 || usage.ru_maxrss / 1024 < warn_mib)
        return;

    long mib = usage.ru_maxrss / 1024;
    warn_mib = 2 * mib;
    char peers[400];
    net_list_peers (net, peers, sizeof peers);
    report_line (
        REPORT_WARNING, NULL,
        "this process has grown to %ld MiB. If the load does not explain that, a peer may be sending a "
        "message without end, or a stranger large handshakes (doc/operations/security.md). Connections by "
        "key: %s",
        mib, peers[0] ? peers : "none");
}

void resources_watch (net_t *net, uint64_t now_ms)
{
    static uint64_t due_ms;
    if (now_ms < due_ms)
        return;
    due_ms = now_ms + WATCH_MS;
    s_watch_files (now_ms);
    s_watch_memory (net);
}
