/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/ctl_commands.h"

#include <string.h>

#include "base/mem.h"

#define LOCAL    true
#define REMOTE   false
#define ASKING   "asking the cluster"
#define CONFIRMS "It asks for confirmation; without a terminal it needs --yes.\n"
#define GTRID    "txc-2280540898fb8c03.161d4000004f.1"

/* clang-format off */
const ctl_command_t ctl_commands[] = {
    {"status", "", CTL_TOPIC_DAILY, REMOTE, ctl_status_show, ASKING,
     "whether all is well, in at most ten lines",
     "Exit status: 0 all is well; 3 there is a problem; 2 the key was refused; 4 no\n"
     "problem is known, but the cluster or a part of it cannot be seen.\n"
     "Warnings of \"doctor\" are counted, but are not problems.\n",
     "status --verbose"},
    {"doctor", "", CTL_TOPIC_DAILY, REMOTE, ctl_doctor, "checking the daemons and the databases",
     "check the daemons and the databases",
     "Each problem has its consequence and its remedy. The report ends with what a\n"
     "failover can lose. Exit status 3: a check has failed, or there is a warning.\n",
     "doctor --accept clocks --timeout 30s"},
    {"list", "", CTL_TOPIC_DAILY, REMOTE, ctl_list, ASKING,
     "running and open transactions", NULL,
     "list --json"},
    {"show", "GTRID", CTL_TOPIC_DAILY, REMOTE, ctl_show, ASKING,
     "one transaction, and what its branches wait for", NULL,
     "show " GTRID},
    {"waits", "", CTL_TOPIC_DAILY, REMOTE, ctl_waits, "asking the databases",
     "who waits for whose locks, in all databases",
     "If another program has a lock, it prints the statement that ends this session.\n",
     "waits"},
    {"help", "[COMMAND]...", CTL_TOPIC_DAILY, LOCAL, NULL, NULL,
     "explain a command, with an example", NULL,
     "help member remove"},
    {"setup", "URL", CTL_TOPIC_SETUP, LOCAL, ctl_setup, "setting the database up",
     "create an agent's accounts and tables",
     "URL is postgres://, mariadb:// or mysql://ADMIN@HOST/DATABASE. You can run it\n"
     "again at any time. Exit status: 2 the server refused a statement; 3 done, but\n"
     "something is left to do, such as a restart.\n",
     "setup postgres://admin@db1/bank --passwords /etc/txcoord"},
    {"init", "DIRECTORY NAME=URL...", CTL_TOPIC_SETUP, LOCAL, ctl_init, "setting the databases up",
     "describe a new cluster, and write its files",
     "It writes DIRECTORY/cluster.cfg, and runs \"apply\". Each replica's machine gets\n"
     "an agent for each database. To choose the machines, write NAME@HOST,...=URL.\n"
     "A HOST can have a port: m1:7401, [fd00::1]:7401. The gateways get TLS, and a\n"
     "database on another machine must have it.\n"
     "Exit status 3: a database needs something first, such as a restart.\n",
     "init cluster --replicas m1,m2,m3 bank=postgres://admin@db1/bank"},
    {"plan", "DIRECTORY", CTL_TOPIC_SETUP, LOCAL, ctl_plan, "asking the daemons and the databases",
     "show what apply would change",
     "It compares cluster.cfg with what is installed, checks the settings and the\n"
     "agents' logins, and changes nothing.\n",
     "plan cluster"},
    {"apply", "DIRECTORY", CTL_TOPIC_SETUP, LOCAL, ctl_apply, "asking the daemons and the databases",
     "carry out the changes in cluster.cfg",
     "It sets new databases up, writes the files for the machines or for Helm, and\n"
     "prints the steps that install them. The last step is \"apply\" again, which\n"
     "verifies and finishes the change. Exit status 3: the steps of the last run are\n"
     "still open, or a line begins with \"To do\".\n",
     "apply cluster"},
    {"verify", "[DIGEST]", CTL_TOPIC_SETUP, REMOTE, ctl_verify, "waiting for the daemons",
     "wait until all daemons have their new files",
     "Each daemon must have the same keyring as txctl, and must be ready. It waits\n"
     "for 30 s, or for --timeout. Exit status 3: a daemon is not that far.\n",
     "verify --timeout 5m"},
    {"key new", "ROLE NAME [FILE]", CTL_TOPIC_SETUP, LOCAL, ctl_key, NULL,
     "make a key, and print its line for the keyring",
     "ROLE is replica, agent, client, operator or monitor. The secret key is written\n"
     "to FILE, by default NAME.key.\n",
     "key new client shop --rm bank_pg,bank_my"},
    {"dump", "DIRECTORY NAME=URL...", CTL_TOPIC_BACKUP, REMOTE, ctl_dump, "waiting for a snapshot",
     "dump all databases at one snapshot",
     "It runs pg_dump and mariadb-dump for each URL, and writes point.json last.\n"
     "Commits pause until mariadb-dump has begun. Write no password into a URL: use\n"
     "~/.pgpass, or ?password_file=FILE for MariaDB.\n",
     "dump monday a=postgres://admin@db1/a b=mariadb://admin@db2/b"},
    {"restore-point", "NAME", CTL_TOPIC_BACKUP, REMOTE, ctl_restore_point, "waiting for a snapshot",
     "a point to which all databases can be restored",
     "It prints the positions of the databases' logs as JSON, and stores nothing.\n"
     "After the restore, run \"txagent --restored-to\" before any agent starts.\n",
     "restore-point before-upgrade"},
    {"leader transfer", "[REPLICA]", CTL_TOPIC_GROUP, REMOTE, ctl_leader, "waiting for the new leader",
     "hand leadership over to this or any replica",
     "Use it before maintenance, to avoid the pause of an election.\n",
     "leader transfer 2"},
    {"member list", "", CTL_TOPIC_GROUP, REMOTE, ctl_member, ASKING,
     "the replicas of the coordinator", NULL,
     "member list"},
    {"member add", "REPLICA [ENDPOINT]", CTL_TOPIC_GROUP, REMOTE, ctl_member,
     "waiting for the replica to catch up",
     "make a replica a member of the group",
     "The replica must run, with group/join = 1 in its configuration.\n",
     "member add 4 tcp://10.0.0.4:7400 --timeout 1m"},
    {"member remove", "REPLICA", CTL_TOPIC_GROUP, REMOTE, ctl_member, ASKING,
     "remove a replica from the group for good",
     "Its number can never be used again. If it leads, hand leadership over first.\n" CONFIRMS,
     "member remove 3"},
    {"replace", "DIRECTORY HOST", CTL_TOPIC_GROUP, LOCAL, ctl_replace, "checking which replicas run",
     "replace a replica that has lost its disk",
     "It removes the replica from the group, gives the host a new number in the\n"
     "directory of \"init\", and prints the remaining commands.\n" CONFIRMS,
     "replace cluster m3"},
    {"agent forget", "NAME", CTL_TOPIC_GROUP, REMOTE, ctl_agent, ASKING,
     "say that an agent is gone for good",
     "If its databases still exist, start another agent for them instead.\n" CONFIRMS,
     "agent forget db3"},
    {"in-doubt", "", CTL_TOPIC_REPAIR, REMOTE, ctl_in_doubt, "searching the databases",
     "transactions and branches that do not end",
     "It prints the command that ends each one. Exit status 3: it found something.\n",
     "in-doubt --older 1m"},
    {"resolve", "GTRID [commit|rollback]", CTL_TOPIC_REPAIR, REMOTE, ctl_resolve, ASKING,
     "end a transaction by hand, as a whole",
     "It looks at all branches, and ends them in the way that keeps them together.\n"
     "Any other ending needs --force. Exit status 2: it has refused.\n" CONFIRMS,
     "resolve " GTRID},
    {"damage", "", CTL_TOPIC_REPAIR, REMOTE, ctl_damage, ASKING,
     "what may have made the databases differ",
     "The list stays until you acknowledge it. Exit status 3: it is not empty.\n",
     "damage"},
    {"acknowledge", "NUMBER", CTL_TOPIC_REPAIR, REMOTE, ctl_acknowledge, ASKING,
     "remove the damage up to this number",
     "Do this when you have compared and repaired the databases.\n" CONFIRMS,
     "acknowledge 1207"},
    {"lost", "RM [repaired]", CTL_TOPIC_REPAIR, REMOTE, ctl_lost, "comparing the database with the log",
     "commits that this database has lost",
     "Run it after a failover or a restore. Exit status 3: it found something.\n"
     "\"repaired\" deletes the list, after you have entered the missing parts again.\n"
     "A database that waits for consent then takes transactions again.\n" CONFIRMS,
     "lost bank_pg"},
    {"accept-log", "", CTL_TOPIC_REPAIR, REMOTE, ctl_accept_log, ASKING,
     "go on with a log that lacks commits",
     "Use it if the log was restored from a backup, and a database shows newer\n"
     "commits. All sessions are closed.\n" CONFIRMS,
     "accept-log"},
    {"accept-database", "RM AGENT", CTL_TOPIC_REPAIR, REMOTE, ctl_accept_database,
     "waiting until the agent holds its lock",
     "use another database or copy under this name",
     "The database that this agent has reached replaces the one on record, and\n"
     "takes new transactions even if it lacks commits.\n" CONFIRMS,
     "accept-database bank_pg db2"},
    {"lock list", "", CTL_TOPIC_KV, REMOTE, ctl_lock, ASKING,
     "the holders of named locks, and who waits", NULL,
     "lock list"},
    {"lock run", "NAME COMMAND...", CTL_TOPIC_KV, REMOTE, ctl_lock, NULL,
     "run a command while this lock is held",
     "Options behind the first word of the command belong to the command.\n"
     "Exit status: that of the command; 124 the lock was not free in time; 125 the\n"
     "lock may have been lost.\n",
     "lock run --wait 5m /jobs/billing ./bill --all"},
    {"lock break", "NAME", CTL_TOPIC_KV, REMOTE, ctl_lock, ASKING,
     "pass on a lock that waits for transactions",
     "The next holder can then read old rows.\n" CONFIRMS,
     "lock break /jobs/billing"},
    {"entry get", "NAME", CTL_TOPIC_KV, REMOTE, ctl_entry, ASKING,
     "print the data of an entry", NULL,
     "entry get /shop/limit"},
    {"entry put", "NAME [DATA]", CTL_TOPIC_KV, REMOTE, ctl_entry, ASKING,
     "create or replace an entry",
     "Without DATA, it reads standard input. It prints the new version.\n",
     "entry put /shop/limit 100 --expect 0"},
    {"entry delete", "NAME", CTL_TOPIC_KV, REMOTE, ctl_entry, ASKING,
     "delete an entry", NULL,
     "entry delete /shop/limit"},
    {"entry list", "PREFIX", CTL_TOPIC_KV, REMOTE, ctl_entry, ASKING,
     "the entries whose names begin with PREFIX", NULL,
     "entry list /shop/"},
    {"entry watch", "PREFIX", CTL_TOPIC_KV, REMOTE, ctl_watch, "waiting for changes",
     "print these entries, and then their changes", NULL,
     "entry watch /shop/"},
    {"ready", "", CTL_TOPIC_PROBES, REMOTE, ctl_ready, NULL,
     "whether one replica or agent is ready for work",
     "A replica is ready if it leads, or follows without lag. An agent is ready if it\n"
     "is registered, and serves each database or is its standby. Exit status:\n"
     "0 ready; 3 not ready; 1 no answer.\n",
     "ready --coordinator ipc:///run/txcoord/socket"},
    {"alive", "", CTL_TOPIC_PROBES, REMOTE, ctl_alive, NULL,
     "whether one replica or agent answers",
     "It needs no leader and no database. Exit status: 0 it answers; 1 it does not.\n",
     "alive --agent ipc:///run/txagent/socket"},
    {"branches", "", CTL_TOPIC_PROBES, REMOTE, ctl_branches, "asking the agents",
     "the branches of all agents, or of one", NULL,
     "branches --agent tcp://10.0.0.4:7401"},
    {"log dump", "DIRECTORY", CTL_TOPIC_PROBES, LOCAL, ctl_log, "reading the log",
     "print a coordinator's log",
     "It needs no daemon, and changes nothing.\n",
     "log dump /var/lib/txcoord/log"},
    {"history", "DIRECTORY...", CTL_TOPIC_PROBES, LOCAL, ctl_history, "reading the logs",
     "the decisions in the logs of a group, in order",
     "It needs no daemon, and changes nothing.\n",
     "history /var/lib/txcoord/log"},
    {0}};

#define AT(member) offsetof (ctl_options_t, member)

const ctl_option_t ctl_option_rows[] = {
    {"verbose", 'v', NULL, CTL_FLAG, AT (verbose), "status",
     "also print every replica, database and counter"},
    {"verbose", 'v', NULL, CTL_FLAG, AT (verbose), "doctor", "also print the checks that have passed"},
    {"accept", 0, "CHECK,...", CTL_TEXT, AT (accept), "doctor", "accept the warnings of these checks"},
    {"older", 0, "DURATION", CTL_DURATION, AT (older_ms), "in-doubt,doctor",
     "leave out what has waited for less [3s]"},
    {"agent", 'a', "ENDPOINT", CTL_TEXT, AT (agent), "status,ready,alive,branches,resolve,lost",
     "ask this agent, not the coordinator"},
    {"rm", 0, "RM", CTL_TEXT, AT (rm), "resolve", "with --agent: the database of the branch"},
    {"token", 0, "TOKEN", CTL_TEXT, AT (token), "resolve", "with --agent: the token of the branch"},
    {"force", 0, NULL, CTL_FLAG, AT (force), "resolve", "also if the databases may then differ"},
    {"rm", 0, "RM,...", CTL_TEXT, AT (rm), "dump,restore-point", "only these databases [all]"},
    {"shared", 0, NULL, CTL_FLAG, AT (shared), "lock run", "allow other shared holders"},
    {"wait", 0, "DURATION", CTL_DURATION, AT (wait_ms), "lock run",
     "how long to wait for the lock [no limit]"},
    {"expect", 0, "VERSION", CTL_NUMBER, AT (expected), "entry put,entry delete",
     "only if it has this version; 0: if it is new"},
    {"rm", 0, "RM,...", CTL_TEXT, AT (rm), "key new", "the databases of an agent or a client"},
    {"at", 0, "ENDPOINT,...", CTL_TEXT, AT (at), "key new", "where a replica or an agent is reached"},
    {"names", 0, "PREFIX,...", CTL_TEXT, AT (names), "key new", "the entries and locks that the key may use"},
    {"read", 0, "PREFIX,...", CTL_TEXT, AT (read), "key new", "more entries, which it may only read"},
    {"quota", 0, "NUMBER", CTL_TEXT, AT (quota), "key new", "how many entries and locks it may have [1000]"},
    {"replicas", 0, "HOST,...", CTL_TEXT, AT (replicas), "init", "the 1, 3 or 5 machines of the coordinator"},
    {"gates", 0, "HOST,...", CTL_TEXT, AT (gates), "init", "the machines that run txgate [none]"},
    {"kubernetes", 0, "NAMESPACE", CTL_TEXT, AT (kubernetes), "init",
     "write values for Helm; --replicas and --gates\nare then numbers of pods [3 and 2]"},
    {"verified", 0, "DIGEST", CTL_TEXT, AT (verified), "plan,apply",
     "do not ask: all daemons have this revision"},
    {"force", 0, NULL, CTL_FLAG, AT (force), "plan,apply,replace", "go on if a check fails here"},
    {"if-needed", 0, NULL, CTL_FLAG, AT (if_needed), "member add,member remove",
     "succeed if this is done already"},
    {"dry-run", 0, NULL, CTL_FLAG, AT (setup.database.dry_run), "setup", "print the SQL, and change nothing"},
    {"script", 0, "schema|roles", CTL_TEXT, AT (script), "setup",
     "print one of two scripts, without connecting"},
    {"prepared", 0, NULL, CTL_FLAG, AT (is_prepared), "init", "the scripts of setup have run: need no administrator"},
    {"accept", 0, "CHECK,...", CTL_TEXT, AT (accept), "setup", "accept these findings in the section"},
    {"accept", 0, "LOSS", CTL_TEXT, AT (accept), "dump", "no effect: a dump has exact values"},
    {"accept", 0, "RM:CHECK,...", CTL_TEXT, AT (accept), "init", "accept these findings of these databases"},
    {"remove", 0, NULL, CTL_FLAG, AT (setup.database.remove), "setup", "remove txcoord from the database"},
    {"force", 0, NULL, CTL_FLAG, AT (force), "setup", "with --remove: also if markers are left, as in a clone"},
    {"passwords", 0, "DIRECTORY", CTL_TEXT, AT (setup.passwords), "setup",
     "keep new passwords there [print them]"},
    {"rm", 0, "NAME", CTL_TEXT, AT (rm), "setup", "the name of the section for txagent.cfg"},
    {"work", 0, "NAME", CTL_TEXT, AT (setup.database.work), "setup,init",
     "the account with which the agent runs SQL\n[setup: none; init: txagent]"},
    {"recovery", 0, "NAME", CTL_TEXT, AT (setup.database.recovery), "setup",
     "the agent's own account [txagent_recovery]"},
    {"group", 0, "NAME", CTL_TEXT, AT (setup.database.group), "setup",
     "a role that may enlist [txcoord_DATABASE]"},
    {"account", 0, "NAME", CTL_TEXT, AT (setup.database.account), "setup",
     "an account that runs the SQL of one key"},
    {"grant", 0, "TABLE,...", CTL_LIST, AT (grants), "setup", "grant these tables to --account or --work"},
    {"grant", 0, "RM:TABLE,...", CTL_LIST, AT (grants), "init",
     "let the agents use these tables [none]; RM:1\nmeans all present tables; can be repeated"},
    {"no-grants", 0, NULL, CTL_FLAG, AT (no_grants), "init", "grant no table, as without --grant"},
    {"plain-text", 0, "gates|RM,...", CTL_LIST, AT (plain_text), "init",
     "use no TLS for the gateways or these databases"},
    {"kill-procedure", 0, "NAME", CTL_TEXT, AT (setup.database.kill_procedure), "setup",
     "the procedure that ends a session"},
    {"plugins", 0, "DIRECTORY:...", CTL_TEXT, AT (setup.plugins), "setup,init,plan,apply",
     "where the agent's plugins are"},
    {"coordinator", 'C', "ENDPOINTS", CTL_TEXT, AT (coordinator), NULL,
     "replicas, separated by commas; one is enough\n[$TXCOORD_CONFIG, $TXCOORD, client.cfg]"},
    {"timeout", 0, "DURATION", CTL_DURATION, AT (request_ms), NULL,
     "how long to wait for an answer [5s];\na duration has a unit: 500ms, 10s, 5m, 1h"},
    {"json", 'j', NULL, CTL_FLAG, AT (json), NULL, "print the answer as JSON"},
    {"yes", 'y', NULL, CTL_FLAG, AT (yes), NULL, "do not ask for confirmation"},
    {"help", 'h', NULL, CTL_FLAG, AT (help), NULL, "explain txctl, or the command"},
    {"version", 'V', NULL, CTL_FLAG, AT (version), NULL, "print the version"},
    {0}};
/* clang-format on */

int ctl_command_words (const ctl_command_t *command)
{
    return strchr (command->name, ' ') ? 2 : 1;
}

bool ctl_command_begins (const ctl_command_t *command, const char *word)
{
    size_t size = strcspn (command->name, " ");
    return strlen (word) == size && strncmp (command->name, word, size) == 0;
}

const ctl_command_t *ctl_command_find (int n, char *const *words)
{
    for (const ctl_command_t *command = ctl_commands; n > 0 && command->name; command++) {
        const char *space = strchr (command->name, ' ');
        if (ctl_command_begins (command, words[0]) &&
            (!space || (n > 1 && strcmp (space + 1, words[1]) == 0)))
            return command;
    }
    return NULL;
}

bool ctl_command_has (const ctl_command_t *command, const ctl_option_t *option)
{
    return !option->commands || words_have (option->commands, ",", command->name);
}
