/*
 * txctl.c - what operators ask and tell the daemons.
 */
#include "config.h"

#include <getopt.h>
#include <limits.h>
#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "daemon/system.h"
#include "txctl/ctl.h"
#include "tools/admin.h"
#include "tools/endpoint.h"
#include "tools/output.h"

enum { TIMEOUT_MS = 5000, TIMEOUT_MAX_MS = 600000, OLDER_MS = 3000, DAY_S = 86400 };

/* Whom a command asks. */
typedef enum { ANYBODY, COORDINATOR, NOBODY } asked_t;

static const struct {
    const char *name;
    int min, max; /* words that follow */
    asked_t asked;
    ctl_status_t (*run) (const ctl_options_t *options, int n, char **words);
} s_commands[] = {
    {"status", 0, 0, ANYBODY, ctl_status_show},
    {"doctor", 0, 0, COORDINATOR, ctl_doctor},
    {"list", 0, 0, COORDINATOR, ctl_list},
    {"show", 1, 1, COORDINATOR, ctl_show},
    {"in-doubt", 0, 0, COORDINATOR, ctl_in_doubt},
    {"waits", 0, 0, COORDINATOR, ctl_waits},
    {"resolve", 2, 2, ANYBODY, ctl_resolve},
    {"lost", 1, 2, ANYBODY, ctl_lost},
    {"leader", 1, 2, COORDINATOR, ctl_leader},
    {"member", 1, 3, COORDINATOR, ctl_member},
    {"agent", 2, 2, COORDINATOR, ctl_agent},
    {"lock", 1, INT_MAX, COORDINATOR, ctl_lock},
    {"node", 2, 3, COORDINATOR, ctl_node},
    {"watch", 1, 1, COORDINATOR, ctl_watch},
    {"branches", 0, 0, ANYBODY, ctl_branches},
    {"accept-log", 0, 0, COORDINATOR, ctl_accept_log},
    {"log", 2, 2, NOBODY, ctl_log},
    {"history", 1, CTL_FOLDERS_MAX, NOBODY, ctl_history},
    {"key", 3, 4, NOBODY, ctl_key},
    {"setup", 1, 1, NOBODY, ctl_setup},
};

enum { COMMANDS = sizeof s_commands / sizeof *s_commands };

static const char s_usage[] =
    "usage: txctl [OPTION]... COMMAND\n"
    "\n"
    "  status                          the state of the coordinator and its replicas, or of an agent\n"
    "  doctor [--accept CHECK,...]     check the daemons and the databases; say what a failover can lose\n"
    "  list                            running transactions, and open ones, which hold locks\n"
    "  show GTRID                      one transaction, and what each of its branches waits for\n"
    "  in-doubt [--older SECONDS]      transactions and branches that have waited for so long [3]\n"
    "  waits                           who waits for whose locks, in all databases\n"
    "  resolve GTRID commit|rollback   decide a transaction by hand (a heuristic decision)\n"
    "  lost RM [repaired]              committed transactions that are missing in this database\n"
    "  leader transfer [REPLICA]       hand leadership over to this replica, or to any other\n"
    "  member list                     the replicas of the coordinator\n"
    "  member add REPLICA [ENDPOINT]   make a replica a member of the group\n"
    "  member remove REPLICA           remove a replica from the group; its number cannot be used again\n"
    "  member move REPLICA ENDPOINT    set the new endpoint of a member that is down\n"
    "  agent forget NAME               say that an agent is gone for good\n"
    "  lock list                       the holders of named locks, and who waits for them\n"
    "  lock run NAME COMMAND...        run a command while this lock is held\n"
    "  lock break NAME                 pass a lock on before its former holder's transactions have ended\n"
    "  node get|delete NAME            print the data of a node, or delete the node\n"
    "  node put NAME [DATA]            create or replace a node [with standard input]\n"
    "  node list PREFIX                the nodes whose names begin with PREFIX\n"
    "  watch PREFIX                    print these nodes, and then their changes\n"
    "  branches [--agent ENDPOINT]     the branches of all agents, or of one\n"
    "  accept-log                      go on with a log that lacks commits which a database shows\n"
    "  log dump DIRECTORY              print the log of a coordinator, or with --journal of an agent\n"
    "  history DIRECTORY...            print the decisions in the logs of one group's replicas, in order\n"
    "  key new ROLE NAME [FILE]        make a key, write it to FILE [NAME.key], and print its line for the\n"
    "                                  keyring; ROLE: replica, agent, client, operator or monitor\n"
    "  setup URL                       create the agent's accounts, grants and tables in a database;\n"
    "                                  URL: postgres://, mariadb:// or mysql://ADMIN@HOST/DATABASE\n"
    "\n";

static const char s_usage_options[] =
    "  -C, --coordinator ENDPOINTS     the endpoints of the coordinator's replicas, separated by commas;\n"
    "                                  one that answers is enough [$TXCOORD, client.cfg,\n"
    "                                  " TOOL_DEFAULT_ENDPOINT "]\n"
    "  -a, --agent ENDPOINT            ask this agent, not the coordinator\n"
    "      --rm RM, --token TOKEN      the branch that \"resolve\" ends at an agent\n"
    "      --rm RM,..., --at ENDPOINT,...  what the line of \"key new\" grants, and where a daemon is "
    "reached\n"
    "      --names PREFIX,...          \"key new\": the nodes and locks that the key may use\n"
    "      --read PREFIX,...           \"key new\": more nodes, which it may only read\n"
    "      --quota NUMBER              \"key new\": how many nodes and locks it may have [1000]\n"
    "      --shared                    \"lock run\" allows other shared holders\n"
    "      --wait SECONDS              how long \"lock run\" waits for the lock [no limit]\n"
    "      --expect VERSION            change the node only if it has this version; 0: if it does not exist\n"
    "      --journal                   the directory of \"log dump\" is an agent's journal\n"
    "      --dry-run                   \"setup\" prints its SQL, and changes nothing\n"
    "      --passwords DIRECTORY       \"setup\" keeps the passwords of new accounts there [prints them]\n"
    "      --work NAME, --recovery NAME  \"setup\": the agent's accounts [txagent, txagent_recovery]\n"
    "      --app NAME                  \"setup\": an application's account that may enlist connections\n"
    "      --account NAME              \"setup\": the account of one key, instead of the work account\n"
    "      --schemas SCHEMA,...        \"setup\" grants the tables of these schemas [public]\n"
    "      --no-grants                 \"setup\" grants none of the application's tables\n"
    "      --kill-procedure NAME       \"setup\": the procedure that ends a session [mysql.rds_kill]\n"
    "      --plugins DIRECTORY:...     where \"setup\" finds the agent's plugins\n"
    "  -j, --json                      print the answer as JSON\n"
    "  -y, --yes                       do not ask for confirmation\n"
    "      --anyway                    \"resolve\" against what the coordinator has decided\n"
    "      --timeout MS                how long to wait for an answer [5000]\n"
    "  -h, --help                      print this text\n"
    "  -V, --version                   print the version\n"
    "\n"
    "Exit status: 0 success; 1 command line not valid, or no answer; 2 refused, or no such transaction;\n"
    "3 doctor, in-doubt or lost found something, or status found no leader.\n"
    "setup: 2 the server refused a statement; 3 done, but something is left to do, such as a restart.\n"
    "lock run: that of its command; 124 the lock was not free in time; 125 it may have been lost.\n";

ctl_status_t ctl_usage (const char *text)
{
    fprintf (stderr, "txctl: usage: %s\n", text);
    return CTL_USAGE;
}

ctl_status_t ctl_told (int rc, const errinfo_t *error)
{
    if (rc == TXC_OK)
        return CTL_OK;
    fprintf (stderr, "txctl: %s [%s]\n", error->text, txc_code_name (rc));
    return rc == TXC_ECONN || rc == TXC_ECONFIG ? CTL_USAGE : CTL_REFUSED;
}

ctl_status_t ctl_ask (const ctl_options_t *options, json_t *request, json_t **answer)
{
    errinfo_t error;
    *answer = tool_admin_ask (options->endpoints, request, options->timeout_ms, &error);
    return ctl_told (*answer ? TXC_OK : error.code, &error);
}

txc_client_t *ctl_client (const ctl_options_t *options)
{
    return txc_client_new (options->endpoints,
                           &(txc_client_options_t){.connect_timeout_ms = options->timeout_ms,
                                                   .request_timeout_ms = options->request_ms});
}

ctl_status_t ctl_library_told (int rc)
{
    if (rc == TXC_OK)
        return CTL_OK;
    fprintf (stderr, "txctl: %s [%s]\n", txc_last_error().text, txc_code_name (rc));
    bool silent = rc == TXC_ECONN || rc == TXC_ETIMEDOUT || rc == TXC_UNKNOWN;
    return silent || rc == TXC_ECONFIG || rc == TXC_EINVAL ? CTL_USAGE : CTL_REFUSED;
}

cluster_t ctl_cluster (const ctl_options_t *options)
{
    return (cluster_t){
        .endpoints = options->endpoints, .timeout_ms = options->timeout_ms, .look_ms = options->timeout_ms};
}

void ctl_print_json (const json_t *answer)
{
    json_dumpf (answer, stdout, JSON_INDENT (2));
    putchar ('\n');
}

/* --- the command line --------------------------------------------------------------- */

enum {
    OPTION_RM = 256,
    OPTION_TOKEN,
    OPTION_AT,
    OPTION_JOURNAL,
    OPTION_TIMEOUT,
    OPTION_OLDER,
    OPTION_ANYWAY,
    OPTION_ACCEPT,
    OPTION_NAMES,
    OPTION_READ,
    OPTION_QUOTA,
    OPTION_SHARED,
    OPTION_WAIT,
    OPTION_EXPECT,
    OPTION_DRY_RUN,
    OPTION_NO_GRANTS,
    OPTION_PASSWORDS,
    OPTION_PLUGINS,
    OPTION_WORK,
    OPTION_RECOVERY,
    OPTION_APP,
    OPTION_ACCOUNT,
    OPTION_SCHEMAS,
    OPTION_KILL_PROCEDURE
};

static const struct option s_options[] = {{"coordinator", required_argument, NULL, 'C'},
                                          {"agent", required_argument, NULL, 'a'},
                                          {"rm", required_argument, NULL, OPTION_RM},
                                          {"token", required_argument, NULL, OPTION_TOKEN},
                                          {"at", required_argument, NULL, OPTION_AT},
                                          {"names", required_argument, NULL, OPTION_NAMES},
                                          {"read", required_argument, NULL, OPTION_READ},
                                          {"quota", required_argument, NULL, OPTION_QUOTA},
                                          {"shared", no_argument, NULL, OPTION_SHARED},
                                          {"wait", required_argument, NULL, OPTION_WAIT},
                                          {"expect", required_argument, NULL, OPTION_EXPECT},
                                          {"journal", no_argument, NULL, OPTION_JOURNAL},
                                          {"json", no_argument, NULL, 'j'},
                                          {"yes", no_argument, NULL, 'y'},
                                          {"anyway", no_argument, NULL, OPTION_ANYWAY},
                                          {"accept", required_argument, NULL, OPTION_ACCEPT},
                                          {"timeout", required_argument, NULL, OPTION_TIMEOUT},
                                          {"older", required_argument, NULL, OPTION_OLDER},
                                          {"dry-run", no_argument, NULL, OPTION_DRY_RUN},
                                          {"no-grants", no_argument, NULL, OPTION_NO_GRANTS},
                                          {"passwords", required_argument, NULL, OPTION_PASSWORDS},
                                          {"plugins", required_argument, NULL, OPTION_PLUGINS},
                                          {"work", required_argument, NULL, OPTION_WORK},
                                          {"recovery", required_argument, NULL, OPTION_RECOVERY},
                                          {"app", required_argument, NULL, OPTION_APP},
                                          {"account", required_argument, NULL, OPTION_ACCOUNT},
                                          {"schemas", required_argument, NULL, OPTION_SCHEMAS},
                                          {"kill-procedure", required_argument, NULL, OPTION_KILL_PROCEDURE},
                                          {"help", no_argument, NULL, 'h'},
                                          {"version", no_argument, NULL, 'V'},
                                          {0}};

/* unit: in milliseconds. */
static bool s_take_time (uint32_t unit, uint32_t min, uint32_t max, uint32_t *ms)
{
    char *end;
    unsigned long number = strtoul (optarg, &end, 10);
    *ms = (uint32_t) number * unit;
    return *optarg >= '0' && *optarg <= '9' && !*end && number >= min && number <= max;
}

static bool s_take_version (uint64_t *version)
{
    char *end;
    *version = strtoull (optarg, &end, 10);
    return *optarg >= '0' && *optarg <= '9' && !*end && *version <= INT64_MAX;
}

static bool s_take_setup_option (int option, setup_options_t *setup)
{
    switch (option) {
    case OPTION_DRY_RUN:
        setup->database.dry_run = true;
        return true;
    case OPTION_NO_GRANTS:
        setup->database.no_grants = true;
        return true;
    case OPTION_PASSWORDS:
        setup->passwords = optarg;
        return true;
    case OPTION_PLUGINS:
        setup->plugins = optarg;
        return true;
    case OPTION_WORK:
        setup->database.work = optarg;
        return true;
    case OPTION_RECOVERY:
        setup->database.recovery = optarg;
        return true;
    case OPTION_APP:
        setup->database.app = optarg;
        return true;
    case OPTION_ACCOUNT:
        setup->database.account = optarg;
        return true;
    case OPTION_SCHEMAS:
        setup->database.schemas = optarg;
        return true;
    case OPTION_KILL_PROCEDURE:
        setup->database.kill_procedure = optarg;
        return true;
    default:
        return false;
    }
}

static bool s_take_option (int option, ctl_options_t *options, const char **endpoints)
{
    switch (option) {
    case 'a':
        options->agent = true;
        *endpoints = optarg;
        return true;
    case 'C':
        options->coordinator = optarg;
        *endpoints = options->agent ? *endpoints : optarg;
        return true;
    case OPTION_RM:
        options->rm = optarg;
        return true;
    case OPTION_TOKEN:
        options->token = optarg;
        return true;
    case OPTION_AT:
        options->at = optarg;
        return true;
    case OPTION_NAMES:
        options->names = optarg;
        return true;
    case OPTION_READ:
        options->read = optarg;
        return true;
    case OPTION_QUOTA:
        options->quota = optarg;
        return true;
    case OPTION_SHARED:
        options->shared = true;
        return true;
    case OPTION_WAIT:
        return s_take_time (1000, 0, DAY_S, &options->wait_ms);
    case OPTION_EXPECT:
        return s_take_version (&options->expected);
    case OPTION_JOURNAL:
        options->journal = true;
        return true;
    case 'j':
        options->json = true;
        return true;
    case 'y':
        options->yes = true;
        return true;
    case OPTION_ACCEPT:
        options->accept = optarg;
        return true;
    case OPTION_ANYWAY:
        options->anyway = true;
        return true;
    case OPTION_TIMEOUT:
        return s_take_time (1, 1, TIMEOUT_MAX_MS, &options->timeout_ms) &&
               s_take_time (1, 1, TIMEOUT_MAX_MS, &options->request_ms);
    case OPTION_OLDER:
        return s_take_time (1000, 0, DAY_S, &options->older_ms);
    default:
        return s_take_setup_option (option, &options->setup);
    }
}

static ctl_status_t s_run (ctl_options_t *options, const char *endpoints, int n, char **words)
{
    int i = 0;
    while (i < COMMANDS && (n == 0 || strcmp (words[0], s_commands[i].name) != 0))
        i++;
    if (i == COMMANDS || n - 1 < s_commands[i].min || n - 1 > s_commands[i].max) {
        fprintf (stderr, "txctl: %s; see --help\n",
                 n == 0          ? "the command is missing"
                 : i == COMMANDS ? "unknown command"
                                 : "wrong number of arguments");
        return CTL_USAGE;
    }
    if (options->setup.database.dry_run && s_commands[i].run != ctl_setup) {
        fprintf (stderr, "txctl: only \"setup\" has a dry run: leave out --dry-run\n");
        return CTL_USAGE;
    }
    asked_t asked = s_commands[i].asked;
    if (asked == COORDINATOR && options->agent) {
        fprintf (stderr, "txctl: \"%s\" asks the coordinator: leave out --agent\n", words[0]);
        return CTL_USAGE;
    }
    errinfo_t error;
    if (asked != NOBODY && tool_endpoint_keys (&error) == TXC_OK)
        options->endpoints = tool_endpoint_choose (endpoints, &error);
    if (!options->endpoints && asked != NOBODY) {
        fprintf (stderr, "txctl: %s\n", error.text);
        return CTL_USAGE;
    }
    ctl_status_t status = s_commands[i].run (options, n - 1, words + 1);
    free (options->endpoints);
    return status;
}

/* The options behind the first word of the command of "lock run" belong to this command. */
static bool s_has_command (int n, char **words)
{
    return n > 3 && strcmp (words[0], "lock") == 0 && strcmp (words[1], "run") == 0;
}

int main (int argc, char **argv)
{
    setlocale (LC_ALL, "");
    ctl_options_t options = {.timeout_ms = TIMEOUT_MS,
                             .older_ms = OLDER_MS,
                             .wait_ms = TXC_FOREVER,
                             .expected = TXC_ANY_VERSION,
                             .setup = {.database.work = "txagent"}};
    const char *endpoints = NULL;
    char **words = argv + 1; /* they take the places of the arguments that were read */
    int option, n = 0;
    while (!s_has_command (n, words) &&
           (option = getopt_long (argc, argv, "-C:a:jyhV", s_options, NULL)) >= 0) {
        if (option == 1) { /* no option */
            words[n++] = optarg;
            continue;
        }
        if (option == 'h') {
            fputs (s_usage, stdout);
            fputs (s_usage_options, stdout);
            return CTL_OK;
        }
        if (option == 'V') {
            puts ("txctl " PACKAGE_VERSION);
            return CTL_OK;
        }
        if (!s_take_option (option, &options, &endpoints)) {
            fputs ("txctl: the command line is not valid; see --help\n", stderr);
            return CTL_USAGE;
        }
    }
    while (optind < argc)
        words[n++] = argv[optind++];
    words[n] = NULL;
    ctl_status_t status = s_run (&options, endpoints, n, words);
    return tool_output_end ("txctl") ? (int) status : CTL_USAGE;
}
