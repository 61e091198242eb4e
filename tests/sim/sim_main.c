/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txsim: runs seeds, replays the first one that fails, sums up.
 *
 * Each of these options concentrates a run on one subject, and most add checks of their own:
 *
 * - --replicas N, --mode MODE: The group has 1, 3 or 5 replicas; otherwise each seed chooses.  The mode is
 *   2pc (the default), 3pc or mixed.
 * - --enlisted: Most branches are on connections of the applications.
 * - --lists: Most transactions have lists, savepoints or pieces, and more threads commit in batches
 *   (sim_batches.h).
 * - --goes-back: In each seed, the group's log is restored from backups.
 * - --forgets: The log forgets within seconds, and databases return from old backups.
 * - --standbys: Each database has standbys, and most faults concern these.
 * - --bad-standby: The only fault is a standby that stalls, lags or restarts for up to minutes, or a
 *   primary that is cut off and replaced.  No call fails before a failover.  Commits pause for at most 2 s
 *   in all, or for 42 s and the lag if the standby is the only one.  Status names a bad standby until it
 *   has returned.
 * - --maintenance: The tables of the markers are locked for seconds at a time.
 * - --forger: An attacker forges markers, names and requests (sim_forger.h).
 * - --revocations: An operator revokes the agents' keys (sim_revocation.h).
 * - --any-candidate: Pre-votes refuse nobody, so replicas that are far behind stand for election.
 * - --services: Calls of a service are lost, repeated and late.  No try has its effect twice, or after its
 *   cancel.
 * - --kv: Applications use locks, entries, watches and caches.  Each answer is linearizable.  After a
 *   replica's clock has jumped, cached reads and the states of locks are not checked.
 * - --propagation: Most transactions call other processes, which call further ones.  Requests and
 *   responses are lost, doubled and late.  Exactly the statements whose receipts have reached the root
 *   commit.
 * - --crowded: Agents have 1 to 4 connections and stop as planned, servers are full at times, and clients
 *   use several sessions.  No pool is exceeded.  Without faults, no wait or stop takes 20 s, and only the
 *   victims of deadlocks fail; the run prints their number.
 * - --cut-link: The only fault is one link that is cut, in one direction or in both.  Applications never
 *   rest.  Each commits again within 5 s, and goes on committing.  If it has lost its link to an agent, it
 *   commits after the repair.  The 5 s leave no room for the waits and refusals of --crowded,
 *   --propagation and --kv, or of --services in the mode 3pc.
 * - --lasting: Disks are slow at times.  At the end, one fault stays: slow disks, slow links, a hung disk,
 *   or a partition in one direction.  A useful leader emerges and stays.  The group gives way to a better
 *   replica at most once a minute.
 * - --snapshots: Applications take snapshots, and faults strike at the worst moment for them.  A snapshot
 *   is neither mixed nor stale, and pauses keep their limits.
 * - --members-alone: The participants of a three-phase commit are cut off one after the other.  All end in
 *   the same way.
 * - --group-gone: Every replica dies for good.  Three-phase commits of two or more branches end.
 * - --stopped: An application, or one of its threads, stops for good.  It holds no branch 14 s after its
 *   stop, or after the thread's time-out.  If its connection has closed, it must lose them before its
 *   lease ends.
 * - --hostile: Messages arrive a second time, with some bytes changed.  No process dies.
 *
 * A run fails on a violation.  With 200 seeds or more, it also fails if a kind of fault never occurred.
 */
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/protocol/transitions.h"
#include "sim_alone.h"
#include "sim_count.h"
#include "sim.h"

enum { SEEDS_FOR_COVERAGE = 200, SEEDS_FOR_CUTS = 50, SHOWN_MAX = 10 };

typedef struct s_options {
    uint64_t first, last;
    bool trace, verbose, quiet, alone;
    const char *schedule;
} s_options_t;

int mutant;

#define MUTANT_NAME(name, text) #name,
#define MUTANT_TEXT(name, text) text,

static const char *const s_mutant_names[] = {"NONE", MUTANT_MAP (MUTANT_NAME)};
static const char *const s_mutant_texts[] = {"", MUTANT_MAP (MUTANT_TEXT)};
enum { MUTANTS = sizeof s_mutant_names / sizeof *s_mutant_names };

static void s_list_mutants (void)
{
    for (int i = 1; i < MUTANTS; i++)
        printf ("%-32s %s\n", s_mutant_names[i], s_mutant_texts[i]);
}

static bool s_choose_mutant (const char *name)
{
    for (int i = 1; i < MUTANTS; i++)
        if (strcmp (s_mutant_names[i], name) == 0) {
            mutant = i;
            return true;
        }
    fprintf (stderr, "txsim: no mutant is called %s; see --list-mutants\n", name);
    return false;
}

static int s_usage (void)
{
    fputs ("usage: txsim --seeds FIRST-LAST [--replicas 1|3|5|mixed] [--mode 2pc|3pc|mixed] "
           "[--group-gone] [--enlisted] [--stopped] [--goes-back] [--forgets] [--maintenance] [--hostile] "
           "[--any-candidate] [--standbys] [--bad-standby] "
           "[--forger] [--revocations] "
           "[--services] [--propagation] [--lists] "
           "[--kv] [--snapshots] [--crowded] [--lasting] [--cut-link] [--mutant NAME] [--trace] [--verbose]\n"
           "       txsim --list-mutants\n"
           "       txsim --seeds FIRST-LAST --members-alone [--mutant NAME] [--trace]\n"
           "       txsim --schedule partition|leader-dies [--mutant NAME] [--trace]\n"
           "       txsim --count\n",
           stderr);
    return 2;
}

static bool s_parse_seeds (const char *text, s_options_t *options)
{
    char *end;
    options->first = options->last = strtoull (text, &end, 10);
    if (*end == '-')
        options->last = strtoull (end + 1, &end, 10);
    return *text && !*end && options->first <= options->last;
}

/* 1, 3, 5, or mixed: drawn by each seed. */
static bool s_parse_replicas (const char *text)
{
    if (strcmp (text, "mixed") != 0)
        sim_replicas = (uint32_t) strtoul (text, NULL, 10);
    return strcmp (text, "mixed") == 0 || sim_replicas == 1 || sim_replicas == 3 || sim_replicas == 5;
}

/* mixed: each transaction draws one. */
static bool s_parse_mode (const char *text)
{
    sim_mode = mode_of_name (text);
    return sim_mode || strcmp (text, "mixed") == 0;
}

/* --- the summary ----------------------------------------------------------------- */

static unsigned s_print_transitions (const transitions_t *table)
{
    unsigned missed = 0, allowed = 0;
    for (unsigned from = 0; from < table->n_states; from++)
        for (unsigned to = 0; to < table->n_states; to++) {
            allowed += table->allowed[from][to];
            missed += table->allowed[from][to] && !(*table->reached)[from][to];
        }
    printf ("%s: %u of %u transitions reached\n", table->machine, allowed - missed, allowed);
    for (unsigned from = 0; from < table->n_states; from++)
        for (unsigned to = 0; to < table->n_states; to++)
            if (table->allowed[from][to])
                printf ("  %10" PRIu64 "  %s -> %s%s\n", (*table->reached)[from][to], table->names[from],
                        table->names[to], (*table->reached)[from][to] ? "" : "  NOT REACHED");
    return missed;
}

/* Some kinds belong to groups of one, some to larger ones. */
static bool s_is_possible (int fault)
{
    if (fault == SIM_FAULT_AGENT_LOST && sim_mode != MODE_3PC)
        return false;
    if (sim_revocations && (fault == SIM_FAULT_CLOCK_JUMPED || fault == SIM_FAULT_RESTORED_BACKUP))
        return false;
    /* These faults need an enlisted branch, which this mode does not have. */
    if ((fault == SIM_FAULT_OWN_COMMIT || fault == SIM_FAULT_HOST_VANISHED) && sim_mode != MODE_2PC &&
        sim_mode != 0)
        return false;
    if (fault == SIM_FAULT_DISK_LOST || fault == SIM_FAULT_OLD_DISK || fault == SIM_FAULT_OLD_DISK_NOTICED ||
        fault == SIM_FAULT_MEMBERS_CHANGED || fault == SIM_FAULT_MEMBER_MISTYPED)
        return sim_replicas != 1 && !sim_goes_back;
    return sim_replicas != 1 || fault < SIM_FAULT_CLOCK_DRIFT || fault > SIM_FAULT_MEMBER_MISTYPED;
}

#define WAIVER_NAME(name, text) #name,
#define WAIVER_TEXT(name, text) text,

static void s_print_waivers (const sim_stats_t *stats)
{
    static const char *const names[] = {"", SIM_WAIVER_MAP (WAIVER_NAME)};
    static const char *const texts[] = {"", SIM_WAIVER_MAP (WAIVER_TEXT)};
    printf ("%" PRIu64 " lost commits were named by markers, %" PRIu64 " other tears were reported\n",
            stats->lost_named, stats->tears_reported);
    printf ("waivers:\n");
    for (int i = SIM_WAIVER_NONE + 1; i < SIM_WAIVERS; i++)
        printf ("  %10" PRIu64 "  %-20s %s\n", stats->waivers[i], names[i], texts[i]);
}

/* Returns how many kinds of faults never struck. */
static unsigned s_summary (const sim_stats_t *stats)
{
    unsigned missing = 0;
    printf ("%" PRIu64 " events, %" PRIu64 " messages, %" PRIu64 " log records\n", stats->steps,
            stats->messages, stats->records);
    printf ("transactions: %" PRIu64 " committed (%" PRIu64 " in one phase, %" PRIu64
            " of these beside readers), %" PRIu64 " rolled back, %" PRIu64 " read only or empty, %" PRIu64
            " heuristic; %" PRIu64 " answers \"unknown\"\n",
            stats->commits, stats->one_phase, stats->sole_writers, stats->aborts, stats->read_only,
            stats->heuristic, stats->unknown);
    if (sim_forger)
        printf ("the forger has tried %" PRIu64 " requests, %" PRIu64 " markers and %" PRIu64 " names\n",
                stats->forged_requests, stats->forged_markers, stats->forged_names);
    if (sim_services)
        printf ("%" PRIu64 " tries, %" PRIu64 " refused after their deadline; %" PRIu64 " calls repeated\n",
                stats->tries, stats->expired_tries, stats->repeated_calls);
    if (sim_with_kv)
        printf ("%" PRIu64 " operations on names: %" PRIu64 " reads from a cache, %" PRIu64
                " changes that waited for one, %" PRIu64 " locks (%" PRIu64 " broken); %" PRIu64
                " commits with guards or entries, %" PRIu64 " refused; %" PRIu64 " mishaps\n",
                stats->name_operations, stats->cached_reads, stats->waiting_changes, stats->locks,
                stats->broken_locks, stats->guarded, stats->refused, stats->mishaps);
    printf ("faults:\n");
    for (int i = 0; i < SIM_FAULTS; i++) {
        printf ("  %10" PRIu64 "  %s\n", stats->faults[i], sim_fault_text ((sim_fault_t) i));
        missing += stats->faults[i] == 0 && s_is_possible (i);
    }
    s_print_transitions (gtx_transitions());
    s_print_transitions (open_transitions());
    s_print_transitions (resolve_transitions());
    s_print_transitions (client_tx_transitions());
    s_print_transitions (enlisted_transitions());
    if (sim_readers)
        s_print_transitions (client_snapshot_transitions());
    return missing;
}

/* --- runs --------------------------------------------------------------------------- */

static void s_failed (const s_options_t *options, uint64_t seed, const char *text, uint64_t shown)
{
    if (shown >= SHOWN_MAX)
        return;
    printf ("seed %" PRIu64 ": %s\n", seed, text);
    if (shown > 0 || options->trace || options->quiet)
        return;
    printf ("--- trace of seed %" PRIu64 " ---\n", seed);
    sim_stats_t again;
    char same[SIM_TEXT_MAX * 2];
    memset (&again, 0, sizeof again);
    bool good = options->alone ? sim_alone_run (seed, true, same, sizeof same)
                               : sim_run (seed, true, &again, same, sizeof same);
    printf ("--- end of trace: %s ---\n", good ? "THE REPLAY DIFFERS: no violation" : same);
}

static bool s_run (const s_options_t *options, uint64_t seed, sim_stats_t *stats, char *text, size_t size)
{
    if (!options->alone)
        return sim_run (seed, options->trace, stats, text, size);
    bool good = sim_alone_run (seed, options->trace, text, size);
    stats->seeds++;
    stats->violations += !good;
    return good;
}

static int s_schedule (const s_options_t *options)
{
    char text[SIM_TEXT_MAX] = "";
    int rc = sim_alone_schedule (options->schedule, options->trace, text, sizeof text);
    if (rc < 0)
        return s_usage();
    printf ("%s: %s\n", options->schedule, rc ? text : "all end alike");
    return rc;
}

int main (int argc, char **argv)
{
    enum {
        OPT_SEEDS = 256,
        OPT_MUTANT,
        OPT_LIST,
        OPT_TRACE,
        OPT_VERBOSE,
        OPT_QUIET,
        OPT_REPLICAS,
        OPT_MODE,
        OPT_COUNT,
        OPT_GONE,
        OPT_ENLISTED,
        OPT_STOPPED,
        OPT_BACK,
        OPT_FORGETS,
        OPT_ANY_CANDIDATE,
        OPT_MAINTENANCE,
        OPT_STANDBYS,
        OPT_BAD_STANDBY,
        OPT_ALONE,
        OPT_HOSTILE,
        OPT_FORGER,
        OPT_REVOCATIONS,
        OPT_SERVICES,
        OPT_NAMES,
        OPT_READERS,
        OPT_CROWDED,
        OPT_CALLS,
        OPT_LISTS,
        OPT_CUT_LINK,
        OPT_LASTING,
        OPT_SCHEDULE
    };
    static const struct option names[] = {{"seeds", required_argument, NULL, OPT_SEEDS},
                                          {"mutant", required_argument, NULL, OPT_MUTANT},
                                          {"list-mutants", no_argument, NULL, OPT_LIST},
                                          {"lists", no_argument, NULL, OPT_LISTS},
                                          {"trace", no_argument, NULL, OPT_TRACE},
                                          {"verbose", no_argument, NULL, OPT_VERBOSE},
                                          {"quiet", no_argument, NULL, OPT_QUIET},
                                          {"replicas", required_argument, NULL, OPT_REPLICAS},
                                          {"mode", required_argument, NULL, OPT_MODE},
                                          {"count", no_argument, NULL, OPT_COUNT},
                                          {"group-gone", no_argument, NULL, OPT_GONE},
                                          {"enlisted", no_argument, NULL, OPT_ENLISTED},
                                          {"stopped", no_argument, NULL, OPT_STOPPED},
                                          {"goes-back", no_argument, NULL, OPT_BACK},
                                          {"forgets", no_argument, NULL, OPT_FORGETS},
                                          {"any-candidate", no_argument, NULL, OPT_ANY_CANDIDATE},
                                          {"maintenance", no_argument, NULL, OPT_MAINTENANCE},
                                          {"standbys", no_argument, NULL, OPT_STANDBYS},
                                          {"bad-standby", no_argument, NULL, OPT_BAD_STANDBY},
                                          {"hostile", no_argument, NULL, OPT_HOSTILE},
                                          {"forger", no_argument, NULL, OPT_FORGER},
                                          {"revocations", no_argument, NULL, OPT_REVOCATIONS},
                                          {"services", no_argument, NULL, OPT_SERVICES},
                                          {"kv", no_argument, NULL, OPT_NAMES},
                                          {"snapshots", no_argument, NULL, OPT_READERS},
                                          {"propagation", no_argument, NULL, OPT_CALLS},
                                          {"crowded", no_argument, NULL, OPT_CROWDED},
                                          {"lasting", no_argument, NULL, OPT_LASTING},
                                          {"cut-link", no_argument, NULL, OPT_CUT_LINK},
                                          {"members-alone", no_argument, NULL, OPT_ALONE},
                                          {"schedule", required_argument, NULL, OPT_SCHEDULE},
                                          {NULL, 0, NULL, 0}};
    s_options_t options = {0};
    sim_stats_t stats;
    memset (&stats, 0, sizeof stats);
    for (int opt; (opt = getopt_long (argc, argv, "", names, NULL)) != -1;)
        switch (opt) {
        case OPT_SEEDS:
            if (!s_parse_seeds (optarg, &options))
                return s_usage();
            break;
        case OPT_MUTANT:
            if (!s_choose_mutant (optarg))
                return 2;
            break;
        case OPT_LIST:
            s_list_mutants();
            return 0;
        case OPT_TRACE:
            options.trace = true;
            break;
        case OPT_VERBOSE:
            options.verbose = true;
            break;
        case OPT_REPLICAS:
            if (!s_parse_replicas (optarg))
                return s_usage();
            break;
        case OPT_COUNT:
            return sim_count_print();
        case OPT_ENLISTED:
            sim_enlisted = true;
            break;
        case OPT_STOPPED:
            sim_stopped = true;
            break;
        case OPT_GONE:
            sim_gone = true;
            break;
        case OPT_BACK:
            sim_goes_back = true;
            break;
        case OPT_MAINTENANCE:
            sim_maintenance = true;
            break;
        case OPT_STANDBYS:
            sim_standbys = true;
            break;
        case OPT_BAD_STANDBY:
            sim_standbys = sim_bad_standby = true;
            break;
        case OPT_ANY_CANDIDATE:
            sim_any_candidate = true;
            break;
        case OPT_FORGETS:
            sim_forgets = true;
            break;
        case OPT_HOSTILE:
            sim_hostile = true;
            break;
        case OPT_REVOCATIONS:
            sim_revocations = true;
            break;
        case OPT_FORGER:
            sim_forger = true;
            break;
        case OPT_SERVICES:
            sim_services = true;
            break;
        case OPT_NAMES:
            sim_with_kv = true;
            break;
        case OPT_CUT_LINK:
            sim_cut_link = true;
            break;
        case OPT_LASTING:
            sim_lasting = true;
            break;
        case OPT_LISTS:
            sim_lists = true;
            break;
        case OPT_CALLS:
            sim_calls = true;
            break;
        case OPT_CROWDED:
            sim_crowded = true;
            break;
        case OPT_READERS:
            sim_readers = true;
            break;
        case OPT_SCHEDULE:
            options.schedule = optarg;
            break;
        case OPT_ALONE:
            options.alone = true;
            break;
        case OPT_MODE:
            if (!s_parse_mode (optarg))
                return s_usage();
            break;
        case OPT_QUIET: /* stops at the first violation, without a trace */
            options.quiet = true;
            break;
        default:
            return s_usage();
        }
    if (options.schedule && optind == argc)
        return s_schedule (&options);
    if (optind < argc || options.last == 0)
        return s_usage();
    for (uint64_t seed = options.first; seed <= options.last; seed++) {
        char text[SIM_TEXT_MAX * 2];
        bool good = s_run (&options, seed, &stats, text, sizeof text);
        if (!good)
            s_failed (&options, seed, text, stats.violations - 1);
        if (options.verbose)
            printf ("seed %" PRIu64 ": %s\n", seed, good ? "ok" : text);
        if (options.quiet && !good)
            break;
    }
    unsigned missing = options.quiet || options.alone ? 0 : s_summary (&stats);
    if (!options.alone)
        s_print_waivers (&stats);
    /* Other modes have fewer statements with a hint; without a group many faults have nothing to strike. */
    uint64_t enough = sim_mode == MODE_2PC ? SEEDS_FOR_COVERAGE : 10 * SEEDS_FOR_COVERAGE;
    bool covered = missing == 0 || stats.seeds < enough || sim_gone || sim_stopped || sim_hostile ||
                   sim_with_kv || sim_lasting || sim_cut_link || sim_bad_standby;
    if (!covered)
        printf ("%u kinds of faults never struck\n", missing);
    if (sim_stopped) {
        printf ("%" PRIu64 " applications were stopped\n", stats.stopped);
        covered = stats.stopped > 0;
    }
    if (sim_calls) {
        printf ("%" PRIu64 " calls between services succeeded\n", stats.calls);
        covered &= stats.calls > 0 || stats.seeds < 20;
    }
    if (sim_lists) {
        printf ("%" PRIu64 " lists ran, %" PRIu64 " failures were undone; %" PRIu64
                " callers shared a batch, %" PRIu64 " ran again alone\n",
                stats.lists, stats.undone, stats.shared_callers, stats.repeated_callers);
        covered &= (stats.lists && stats.undone && stats.shared_callers && stats.repeated_callers) ||
                   stats.seeds < 20;
    }
    if (sim_crowded)
        printf ("pools: %" PRIu64 " branches waited, %" PRIu64 " transactions lost a deadlock; %" PRIu64
                " planned stops\n",
                stats.queued, stats.victims, stats.planned_stops);
    if (sim_readers) {
        printf ("cuts: %" PRIu64 " whole, %" PRIu64 " void; %" PRIu64 " readers got none; %" PRIu64
                " pauses held %" PRIu64 " commits\n",
                stats.whole_cuts, stats.void_cuts, stats.failed_readers, stats.pauses, stats.held_commits);
        covered &= stats.seeds < SEEDS_FOR_CUTS || (stats.whole_cuts > 0 && stats.void_cuts > 0);
    }
    printf ("%" PRIu64 " seeds, %" PRIu64 " violations\n", stats.seeds, stats.violations);
    return stats.violations == 0 && covered ? 0 : 1;
}
