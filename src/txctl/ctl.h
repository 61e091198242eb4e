/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ctl.h - what the parts of txctl share.
 */
#ifndef TXCTL_CTL_H
#define TXCTL_CTL_H

#include <jansson.h>
#include <stdio.h>
#include <txcoord/txc_kv.h>

#include "cli/table.h"
#include "core/protocol/message.h"
#include "plugin/setup.h"
#include "admin/health.h"

typedef enum ctl_status {
    CTL_OK = 0,
    CTL_USAGE = 1,   /* wrong usage, or nobody answered */
    CTL_REFUSED = 2, /* the daemon refused, or there is no such transaction */
    CTL_FOUND = 3,   /* status, ready, doctor, in-doubt, lost: there is a problem */
    CTL_UNSEEN = 4,  /* status, doctor: no problem is known, but a part of the cluster cannot be seen */

    /* txctl lock run has these statuses of its own, and otherwise that of its command. */
    CTL_NOT_FREE = 124,
    CTL_LOCK_LOST = 125,
    CTL_CANNOT_RUN = 126,
    CTL_NO_COMMAND = 127
} ctl_status_t;

typedef struct ctl_options {
    region_t *region; /* owns the daemons' answers until the command has ended */

    char **words; /* all that follow the first word of the command's name, and NULL */
    int n_words;

    char *endpoints;         /* of the coordinators, or of the agent */
    const char *coordinator; /* the argument of -C; NULL: the option was not given */
    const char *agent;       /* the endpoint of --agent, or NULL */
    bool json, yes, help, version;
    bool verbose;                          /* status */
    bool force;                            /* resolve, setup, apply: go on in spite of a check */
    const char *rm, *token;                /* resolve at an agent; other commands: rm */
    const char *at, *names, *read, *quota; /* key new */
    const char *accept;                    /* names of checks, separated by commas; init: RM:CHECK */
    bool shared;                           /* lock run */
    uint32_t wait_ms;                      /* lock run */
    uint64_t expected;                     /* entry put, entry delete: the version */
    const char *replicas, *gates;          /* init: hosts, separated by commas */
    const char *kubernetes;                /* init: the namespace */
    const char *verified;                  /* plan, apply: the digest of a revision */
    bool if_needed;                        /* member add, member remove */
    setup_options_t setup;
    const char *script;          /* setup: "schema" or "roles" */
    const char *grants;          /* setup: tables; init: RM:TABLE,... */
    const char *plain_text;      /* init: "gates", and names of databases */
    bool no_grants, is_prepared; /* init */
    uint32_t timeout_ms;
    uint32_t request_ms; /* the same, for the library; 0: it was not given */
    uint32_t older_ms;   /* in-doubt: branches that have waited for less are not shown */
} ctl_options_t;

/* Prints an error on stderr, and returns false. */
bool ctl_refuse (const char *format, ...) __attribute__ ((format (printf, 1, 2)));

/* Prints an error on stderr, and returns the status. */
ctl_status_t ctl_fail (ctl_status_t status, const char *format, ...) __attribute__ ((format (printf, 2, 3)));

/* Asks the daemon as admin_ask does, and takes ownership of the request.  Sets *status.  If that is not
 * CTL_OK, the result is NULL, and stderr has the reason. */
void *ctl_ask (const ctl_options_t *options, json_t *request, fields_t fields, ctl_status_t *status);

/* Does the same for the leader's list of agents and databases. */
const status_directory_t *ctl_ask_directory (const ctl_options_t *options, ctl_status_t *status);

/* Returns the cluster that these options name. */
cluster_t ctl_cluster (const ctl_options_t *options);

/* Returns the exit status for a code of admin_ask or cluster.h, and prints the error on stderr. */
ctl_status_t ctl_told (int rc, const errinfo_t *error);

/* Opens a session, which the caller must destroy.  NULL: txc_last_error says why. */
txc_client_t *ctl_client (const ctl_options_t *options);

/* Does the same as ctl_told, for a code of the library. */
ctl_status_t ctl_library_told (int rc);

/* Returns user@host, which identifies the operator in the record of a decision. */
const char *ctl_operator (void);

/* True if the operator agrees at a terminal, or has given --yes. */
bool ctl_confirm (const ctl_options_t *options, const char *question);

/* Notes the option --coordinator, which the commands that txctl prints need, too.  needs_coordinator
 * tells whether a text begins with the name of such a command. */
void ctl_advice_init (const char *coordinator, bool (*needs_coordinator) (const char *text));

/* Prints a text on one line, without the newline.  Each command in it can be pasted as it is. */
void ctl_print_advice (FILE *out, const char *text);

/* Prints such a command, indented on a line of its own. */
void ctl_print_command (FILE *out, const char *format, ...) __attribute__ ((format (printf, 2, 3)));

void ctl_print_json (const json_t *json);

/* Prints the fields of a struct as one JSON object. */
void ctl_print_struct (fields_t fields, const void *from);

/* Prints the fields of two structs as one JSON object. */
void ctl_print_structs (fields_t fields, const void *from, fields_t more_fields, const void *more);

/* Sends a command that changes something, and prints the daemon's description of the change.  Takes ownership
 * of the request.  Returns TXC_OK, or the code of *error. */
int ctl_change (const ctl_options_t *options, json_t *request, errinfo_t *error);

/* Does the same, and also prints an error. */
ctl_status_t ctl_do (const ctl_options_t *options, json_t *request);

/* ctl_table.c: makes a table with these headings.  The last argument is NULL. */
tool_table_t *ctl_table_new (const char *heading, ...) __attribute__ ((sentinel));

/* Each adds a cell, as tool_table_add does. */
void ctl_table_add_count (tool_table_t *table, uint64_t count);
void ctl_table_add_hex (tool_table_t *table, uint64_t number);
void ctl_table_add_duration (tool_table_t *table, uint64_t ms);
void ctl_table_add_flag (tool_table_t *table, bool flag);

/* Prints the table, and destroys it. */
void ctl_table_print (tool_table_t **table_p);

/* ctl_agents.c: prints the branches, the commands that end them, and then what ctl_print_agents prints. */
void ctl_print_branches (const cluster_branches_t *found);

/* Prints the branches of other clusters, and the agents and databases about which the report is
 * incomplete. */
void ctl_print_agents (const cluster_branches_t *found);

/* Prints the branches of one transaction at all agents, and the commands that end them.  Returns true if
 * there is such a branch. */
bool ctl_tell_branches (const ctl_options_t *options, const char *gtrid);

/* ctl_show.c: the commands that show transactions.   */
ctl_status_t ctl_list (const ctl_options_t *options);
ctl_status_t ctl_show (const ctl_options_t *options);
ctl_status_t ctl_in_doubt (const ctl_options_t *options);
ctl_status_t ctl_branches (const ctl_options_t *options);

/* ctl_resolve.c */
ctl_status_t ctl_resolve (const ctl_options_t *options);

/* ctl_consent.c */
ctl_status_t ctl_damage (const ctl_options_t *options);
ctl_status_t ctl_acknowledge (const ctl_options_t *options);
ctl_status_t ctl_accept_database (const ctl_options_t *options);
ctl_status_t ctl_agent (const ctl_options_t *options);
ctl_status_t ctl_accept_log (const ctl_options_t *options);

/* ctl_setup.c */
ctl_status_t ctl_setup (const ctl_options_t *options);

/* Sets up the database of these options, and asks for the administrator's password if the server wants
 * one. */
ctl_status_t ctl_setup_database (setup_options_t *setup);

/* Points to the rules for an administrator's other tools, which no check can see. */
void ctl_setup_note_jobs (void);

/* ctl_init.c */
ctl_status_t ctl_init (const ctl_options_t *options);

/* ctl_apply.c */
ctl_status_t ctl_plan (const ctl_options_t *options);
ctl_status_t ctl_apply (const ctl_options_t *options);

/* ctl_verify.c */
ctl_status_t ctl_verify (const ctl_options_t *options);

typedef struct ctl_verification {
    const char *problems; /* a line for each, or "" if all daemons are ready and have the keyring */
    bool has_other_files; /* one of the problems is a daemon that has answered, and has another keyring */
} ctl_verification_t;

/* Asks the daemons at options->endpoints until all of them run with the keyring that has this text, or until
 * wait_ms have passed.  With 0 it asks once. */
ctl_verification_t ctl_verify_wait (const ctl_options_t *options, const char *keyring, uint32_t wait_ms,
                                    region_t *region);

/* Returns --timeout, or its default for such a wait. */
uint32_t ctl_verify_wait_ms (const ctl_options_t *options);

/* Parses a digest.  False: stderr has the reason. */
bool ctl_verify_digest (const char *text, uint64_t *digest);

/* ctl_replace.c */
ctl_status_t ctl_replace (const ctl_options_t *options);

/* ctl_waits.c */
ctl_status_t ctl_waits (const ctl_options_t *options);

/* ctl_lock.c */
ctl_status_t ctl_lock (const ctl_options_t *options);

/* Prints each lock among these acquisitions that waits for a transaction, and what the transaction waits
 * for. */
void ctl_print_obstructed (answer_acquisition_list_t acquisitions);

/* ctl_lock_run.c.  command ends with NULL. */
ctl_status_t ctl_lock_run (const ctl_options_t *options, const char *name, char **command);

/* ctl_entry.c */
ctl_status_t ctl_entry (const ctl_options_t *options);
ctl_status_t ctl_watch (const ctl_options_t *options);

/* ctl_doctor.c */
ctl_status_t ctl_doctor (const ctl_options_t *options);

/* ctl_lost.c */
ctl_status_t ctl_lost (const ctl_options_t *options);

/* ctl_backup.c */
ctl_status_t ctl_restore_point (const ctl_options_t *options);
ctl_status_t ctl_dump (const ctl_options_t *options);

/* ctl_status.c */
ctl_status_t ctl_status_show (const ctl_options_t *options);

/* ctl_probe.c */
ctl_status_t ctl_ready (const ctl_options_t *options);
ctl_status_t ctl_alive (const ctl_options_t *options);

/* ctl_health.c: adds the verdict, "findings" and "problems" (a sentence for each finding) to a status. */
/* Returns the findings for a person to read: what several databases have in common is said once.  That is
 * usually a property of their server. */
health_finding_list_t ctl_merge_findings (health_finding_list_t findings, region_t *region);

void ctl_health_add_json (const health_findings_t *findings, json_t *status);

/* Prints the verdict and a summary in at most ten lines, or with all problems. */
void ctl_health_print (const survey_t *survey, const health_findings_t *findings, bool all);

/* Returns the exit status for these findings. */
ctl_status_t ctl_health_status (health_finding_list_t findings);

/* Reports that the first daemon could not be asked, and returns the exit status. */
ctl_status_t ctl_health_unseen (const ctl_options_t *options, const errinfo_t *error);

/* ctl_group.c: the replicas of the coordinator. */
ctl_status_t ctl_leader (const ctl_options_t *options);
ctl_status_t ctl_member (const ctl_options_t *options);

/* ctl_dump.c */
ctl_status_t ctl_log (const ctl_options_t *options);

/* ctl_history.c */
ctl_status_t ctl_history (const ctl_options_t *options);

/* ctl_key.c */
ctl_status_t ctl_key (const ctl_options_t *options);

#endif
