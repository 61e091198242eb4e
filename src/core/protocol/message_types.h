/* SPDX-License-Identifier: Apache-2.0 */
/* Generated from src/wire/txcoord.proto by src/wire/generate.  Do not edit. */
/* clang-format off */
#ifndef CORE_PROTOCOL_MESSAGE_TYPES_H
#define CORE_PROTOCOL_MESSAGE_TYPES_H

#include "base/bounds.h"
#include "base/id.h"
#include "base/proof.h"

/* X (type, number, senders, receivers, rule of net/roles.c) */
#define MESSAGE_MAP(X) \
    X (SESSION_OPEN, 1, PROCESS_CLIENT, PROCESS_REPLICA, ALWAYS) \
    X (SESSION_OPENED, 2, PROCESS_REPLICA, PROCESS_CLIENT, ALWAYS) \
    X (SESSION_KEEPALIVE, 3, PROCESS_CLIENT, PROCESS_REPLICA, ALWAYS) \
    X (SESSION_ALIVE, 4, PROCESS_REPLICA, PROCESS_CLIENT, ALWAYS) \
    X (SESSION_CLOSE, 5, PROCESS_CLIENT, PROCESS_REPLICA, ALWAYS) \
    X (DIRECTORY, 6, PROCESS_CLIENT, PROCESS_REPLICA, ALWAYS) \
    X (DIRECTORY_REPLY, 7, PROCESS_REPLICA, PROCESS_CLIENT, ALWAYS) \
    X (COMMIT, 8, PROCESS_CLIENT, PROCESS_REPLICA, GRANTED_ALL) \
    X (ROLLBACK, 9, PROCESS_CLIENT, PROCESS_REPLICA, GRANTED_PART) \
    X (OUTCOME_QUERY, 10, PROCESS_CLIENT, PROCESS_REPLICA, GRANTED_RM) \
    X (OUTCOME, 11, PROCESS_REPLICA, PROCESS_CLIENT, ALWAYS) \
    X (EXEC, 12, PROCESS_CLIENT, PROCESS_AGENT, GRANTED_RM) \
    X (EXEC_REPLY, 13, PROCESS_AGENT, PROCESS_CLIENT, OWN_RM) \
    X (BRANCH_ROLLBACK, 14, PROCESS_CLIENT, PROCESS_AGENT, GRANTED_RM) \
    X (BRANCH_COMMIT, 15, PROCESS_CLIENT, PROCESS_AGENT, GRANTED_RM) \
    X (BRANCH_ENDED, 16, PROCESS_AGENT | PROCESS_REPLICA, PROCESS_CLIENT, OWN_RM) \
    X (AGENT_HELLO, 17, PROCESS_AGENT, PROCESS_REPLICA, OWN_NAME) \
    X (AGENT_WELCOME, 18, PROCESS_REPLICA, PROCESS_AGENT, ALWAYS) \
    X (PREPARE, 19, PROCESS_REPLICA, PROCESS_AGENT, ALWAYS) \
    X (VOTE, 20, PROCESS_AGENT, PROCESS_REPLICA, OWN_RM) \
    X (PHASE2_COMMIT, 21, PROCESS_REPLICA, PROCESS_AGENT, ALWAYS) \
    X (PHASE2_ROLLBACK, 22, PROCESS_REPLICA, PROCESS_AGENT, ALWAYS) \
    X (PHASE2_DONE, 23, PROCESS_AGENT, PROCESS_REPLICA, OWN_RM) \
    X (INQUIRY, 24, PROCESS_AGENT, PROCESS_REPLICA, OWN_RM) \
    X (INQUIRY_PENDING, 25, PROCESS_REPLICA, PROCESS_AGENT, ALWAYS) \
    X (ENDED, 26, PROCESS_REPLICA, PROCESS_AGENT, ALWAYS) \
    X (ADMIN, 27, PROCESS_TOOL, PROCESS_REPLICA | PROCESS_AGENT, ALWAYS) \
    X (ADMIN_REPLY, 28, PROCESS_REPLICA | PROCESS_AGENT, PROCESS_TOOL, ALWAYS) \
    X (NOT_LEADER, 29, PROCESS_REPLICA, PROCESS_CLIENT | PROCESS_AGENT, ALWAYS) \
    X (PAXOS_PREVOTE, 30, PROCESS_REPLICA, PROCESS_REPLICA, OWN_NUMBER) \
    X (PAXOS_PREVOTED, 31, PROCESS_REPLICA, PROCESS_REPLICA, OWN_NUMBER) \
    X (PAXOS_PREPARE, 32, PROCESS_REPLICA, PROCESS_REPLICA, OWN_NUMBER) \
    X (PAXOS_PROMISE, 33, PROCESS_REPLICA, PROCESS_REPLICA, OWN_NUMBER) \
    X (PAXOS_ACCEPT, 34, PROCESS_REPLICA, PROCESS_REPLICA, OWN_NUMBER) \
    X (PAXOS_ACCEPTED, 35, PROCESS_REPLICA, PROCESS_REPLICA, OWN_NUMBER) \
    X (PAXOS_REJECT, 36, PROCESS_REPLICA, PROCESS_REPLICA, OWN_NUMBER) \
    X (PAXOS_HEARTBEAT, 37, PROCESS_REPLICA, PROCESS_REPLICA, OWN_NUMBER) \
    X (PAXOS_GRANT, 38, PROCESS_REPLICA, PROCESS_REPLICA, OWN_NUMBER) \
    X (PAXOS_FETCH, 39, PROCESS_REPLICA, PROCESS_REPLICA, OWN_NUMBER) \
    X (PAXOS_CHOSEN, 40, PROCESS_REPLICA, PROCESS_REPLICA, OWN_NUMBER) \
    X (PAXOS_CHECKPOINT_FETCH, 41, PROCESS_REPLICA, PROCESS_REPLICA, OWN_NUMBER) \
    X (PAXOS_CHECKPOINT, 42, PROCESS_REPLICA, PROCESS_REPLICA, OWN_NUMBER) \
    X (PAXOS_TRANSFER, 43, PROCESS_REPLICA, PROCESS_REPLICA, OWN_NUMBER) \
    X (PAXOS_JOIN, 44, PROCESS_REPLICA, PROCESS_REPLICA, OWN_NUMBER) \
    X (ENLISTED_DONE, 46, PROCESS_CLIENT, PROCESS_REPLICA, GRANTED_RM) \
    X (SWEEP_REQUEST, 47, PROCESS_AGENT, PROCESS_REPLICA, OWN_RM) \
    X (TERMINATE, 48, PROCESS_REPLICA | PROCESS_AGENT, PROCESS_REPLICA | PROCESS_AGENT, ASKED_RM) \
    X (PARTICIPANT_STATE, 49, PROCESS_REPLICA | PROCESS_AGENT, PROCESS_REPLICA | PROCESS_AGENT, OWN_RM) \
    X (PRE_DECIDE, 50, PROCESS_REPLICA | PROCESS_AGENT, PROCESS_REPLICA | PROCESS_AGENT, ASKED_RM) \
    X (PRE_DECIDED, 51, PROCESS_REPLICA | PROCESS_AGENT, PROCESS_REPLICA | PROCESS_AGENT, OWN_RM) \
    X (DECIDED, 52, PROCESS_REPLICA | PROCESS_AGENT, PROCESS_REPLICA | PROCESS_AGENT, ASKED_RM) \
    X (LOCK_WAITS, 53, PROCESS_AGENT, PROCESS_REPLICA, OWN_RM) \
    X (DEADLOCK, 54, PROCESS_REPLICA, PROCESS_AGENT, ALWAYS) \
    X (DECISION, 55, PROCESS_REPLICA, PROCESS_CLIENT, ALWAYS) \
    X (KV_CHANGE, 56, PROCESS_CLIENT, PROCESS_REPLICA, ALWAYS) \
    X (KV_READ, 57, PROCESS_CLIENT, PROCESS_REPLICA, ALWAYS) \
    X (KV_REPLY, 58, PROCESS_REPLICA, PROCESS_CLIENT, ALWAYS) \
    X (KV_RENEW, 59, PROCESS_CLIENT, PROCESS_REPLICA, ALWAYS) \
    X (KV_RENEWED, 60, PROCESS_REPLICA, PROCESS_CLIENT, ALWAYS) \
    X (SWEEP, 61, PROCESS_REPLICA, PROCESS_AGENT, ALWAYS) \
    X (ROLLBACK_NOTICE, 62, PROCESS_CLIENT, PROCESS_REPLICA, ALWAYS) \
    X (SNAPSHOT_OPEN, 63, PROCESS_CLIENT, PROCESS_REPLICA, GRANTED_ALL) \
    X (SNAPSHOT_READY, 64, PROCESS_REPLICA, PROCESS_CLIENT, ALWAYS) \
    X (SNAPSHOT_CLOSE, 65, PROCESS_CLIENT, PROCESS_REPLICA, GRANTED_ALL) \
    X (SNAPSHOT_CLOSED, 66, PROCESS_REPLICA, PROCESS_CLIENT, ALWAYS) \
    X (PRINCIPAL_QUERY, 67, PROCESS_AGENT, PROCESS_REPLICA, ALWAYS) \
    X (PRINCIPAL_REPLY, 68, PROCESS_REPLICA, PROCESS_AGENT, ALWAYS) \
    X (MIXED_REPORT, 69, PROCESS_CLIENT, PROCESS_REPLICA, GRANTED_RM) \
    X (AGENT_KEYS, 70, PROCESS_REPLICA, PROCESS_CLIENT, ALWAYS) \
    X (JOIN, 71, PROCESS_CLIENT, PROCESS_REPLICA, GRANTED_RM) \
    X (JOIN_REPLY, 72, PROCESS_REPLICA, PROCESS_CLIENT, ALWAYS) \
    X (REPLICATION_QUERY, 79, PROCESS_REPLICA, PROCESS_AGENT, ALWAYS) \
    X (REPLICATION_REPLY, 80, PROCESS_AGENT, PROCESS_REPLICA, OWN_RM) \
    X (ABANDONED, 81, PROCESS_REPLICA, PROCESS_AGENT, ALWAYS) \
    X (OUTCOME_NOTICE, 82, PROCESS_CLIENT, PROCESS_REPLICA, GRANTED_RM) \
    X (FENCE, 83, PROCESS_REPLICA, PROCESS_AGENT, ALWAYS) \
    X (FENCED, 84, PROCESS_AGENT, PROCESS_REPLICA, OWN_RM) \
    X (NAME_NOTICE, 85, PROCESS_CLIENT, PROCESS_REPLICA, ALWAYS) \
    X (ROLLBACK_COPY, 86, PROCESS_REPLICA, PROCESS_REPLICA, ALWAYS) \
    X (RESERVATION_NOTICE, 87, PROCESS_CLIENT, PROCESS_AGENT, GRANTED_RM)

/* X (type, struct, the list that it borrows) */
#define MESSAGE_LISTS(X) \
    X (SESSION_OPENED, session_opened, members) \
    X (SESSION_ALIVE, session_alive, members) \
    X (DIRECTORY_REPLY, directory_reply, entries) \
    X (COMMIT, commit, branches) \
    X (ROLLBACK, rollback, branches) \
    X (OUTCOME_QUERY, outcome_query, branches) \
    X (AGENT_HELLO, agent_hello, entries) \
    X (AGENT_WELCOME, agent_welcome, members) \
    X (NOT_LEADER, not_leader, members) \
    X (PAXOS_JOIN, paxos.join, members) \
    X (TERMINATE, participant, branches) \
    X (PARTICIPANT_STATE, participant, branches) \
    X (PRE_DECIDE, participant, branches) \
    X (DECIDED, participant, branches) \
    X (LOCK_WAITS, lock_waits, waits) \
    X (SNAPSHOT_OPEN, snapshot, branches) \
    X (SNAPSHOT_CLOSE, snapshot, branches)

/* The messages that each replica sends, for its crash points. */
#define MESSAGES_OF_REPLICA \
    "SESSION_OPENED", "SESSION_ALIVE", "DIRECTORY_REPLY", "OUTCOME", "BRANCH_ENDED", "AGENT_WELCOME", \
    "PREPARE", "PHASE2_COMMIT", "PHASE2_ROLLBACK", "INQUIRY_PENDING", "ENDED", "ADMIN_REPLY", \
    "NOT_LEADER", "PAXOS_PREVOTE", "PAXOS_PREVOTED", "PAXOS_PREPARE", "PAXOS_PROMISE", "PAXOS_ACCEPT", \
    "PAXOS_ACCEPTED", "PAXOS_REJECT", "PAXOS_HEARTBEAT", "PAXOS_GRANT", "PAXOS_FETCH", "PAXOS_CHOSEN", \
    "PAXOS_CHECKPOINT_FETCH", "PAXOS_CHECKPOINT", "PAXOS_TRANSFER", "PAXOS_JOIN", "TERMINATE", \
    "PARTICIPANT_STATE", "PRE_DECIDE", "PRE_DECIDED", "DECIDED", "DEADLOCK", "DECISION", "KV_REPLY", \
    "KV_RENEWED", "SWEEP", "SNAPSHOT_READY", "SNAPSHOT_CLOSED", "PRINCIPAL_REPLY", "AGENT_KEYS", \
    "JOIN_REPLY", "REPLICATION_QUERY", "ABANDONED", "FENCE", "ROLLBACK_COPY"

/* The messages that each agent sends, for its crash points. */
#define MESSAGES_OF_AGENT \
    "EXEC_REPLY", "BRANCH_ENDED", "AGENT_HELLO", "VOTE", "PHASE2_DONE", "INQUIRY", "ADMIN_REPLY", \
    "SWEEP_REQUEST", "TERMINATE", "PARTICIPANT_STATE", "PRE_DECIDE", "PRE_DECIDED", "DECIDED", \
    "LOCK_WAITS", "PRINCIPAL_QUERY", "REPLICATION_REPLY", "FENCED"

typedef struct member {
    uint32_t id;
    /* drawn with the replica's log; 0: of the first members */
    uint64_t disk;
    char endpoint[ENDPOINT_MAX + 1];
} member_t;

/* How far the markers of a database have been swept.  The cursor is stored in this database, so it goes
 * back when the database is restored. */
typedef struct cursor {
    /* of the leader that ordered the last sweep; absent: there was no sweep yet */
    epoch_t epoch;
    /* the commits that ended up to this slot of the log have been checked */
    uint64_t slot;
    /* the log forgot some commits before they were checked in this database */
    bool gap;
} cursor_t;

/* A line of the directory, and of an agent's registration. */
typedef struct rm_entry {
    char rm[RM_NAME_MAX + 1];
    int32_t code;
    uint64_t incarnation;
    /* 0: the agent has none yet */
    uint64_t lock;
    /* a name, or empty */
    char agent[AGENT_NAME_MAX + 1];
    /* of ZeroMQ, at most 127 printable ASCII bytes without spaces, or empty */
    char endpoint[ENDPOINT_MAX + 1];
    /* in AgentHello: the agent holds its lock there; in the directory: branches can begin */
    bool up;
    /* the resource manager cannot prepare: it is asked last, and commits */
    bool last_resource;
    /* in AgentHello: what keeps branches from beginning or ending there, or empty */
    char last_error[TEXT_MAX + 1];
    /* how long the error has lasted */
    uint64_t last_error_ms;
    /* identifies the database, and is the same for all its copies; 0: not known yet */
    uint64_t database;
    /* its branches insert markers */
    bool markers;
    /* the agent's account may end the sessions of applications, or need not do so */
    bool ends_sessions;
    /* how many branches of other clusters are prepared there */
    uint32_t foreign;
    /* the resource manager cannot take part in a snapshot; false while that is not known */
    bool no_snapshots;
    /* MariaDB and MySQL: the database with txcoord's procedures */
    char schema[SCHEMA_MAX + 1];
    /* the server is MariaDB, which can run several statements as one */
    bool is_mariadb;
    /* in AgentHello: as the agent has read it under this lock */
    cursor_t cursor;
    /* only in AgentHello: the database's secret; absent without markers */
    proof_key_t secret;
    /* a crash can undo a commit in one phase on the server with this lock */
    bool needs_prepare;
    uint64_t left;
    uint64_t age_ms;
    /* in AgentHello: a yes vote counts only after a ReplicationReply */
    bool is_replicated;
    /* a standby for which commits no longer wait, or empty */
    char left_out[STANDBY_NAME_MAX + 1];
    /* of txcoord's tables and routines (src/base/version.h); 0: not known, or there are none */
    uint32_t schema_version;
    /* in AgentHello: the agent has read the cursor, for which it must know its cluster */
    bool has_cursor;
    /* the most bytes of Statements that the agent takes */
    uint32_t statement_size;
    /* with needs_prepare: a sole branch may be prepared and committed without the leader */
    bool commits_alone;
    /* a standby that delays commits, or empty */
    char lagging[STANDBY_NAME_MAX + 1];
    /* the agent's copy of the database lacks commits, and waits for an operator's consent */
    bool is_held;
    /* for operators: it is held, or is another database or copy than the recorded one */
    bool needs_consent;
    /* for operators: how long the agent has been unreachable, or 0 */
    uint64_t silent_ms;
} rm_entry_t;

/* A branch as the commit request lists it.  A yes vote counts only for the leader of vote_epoch, and only
 * while lock is the one that the directory lists. */
typedef struct branch_ref {
    char rm[RM_NAME_MAX + 1];
    uint64_t token;
    /* the epoch in which the vote was cast */
    epoch_t vote_epoch;
    /* enum Vote.  from the reply to a statement with FLAG_LAST, or from the library for an enlisted branch */
    uint8_t vote;
    uint32_t count;
    uint64_t lock;
    bool marked;
    /* in Commit and Rollback: the branch is still on a connection of the application, whose library
     * prepares and ends it.  The leader asks the agent only if the library takes long */
    bool with_library;
    /* MODE_3PC: the participant is known to have written nothing, so it has no marker */
    bool read_only;
    uint64_t voucher;
} branch_ref_t;

/* The place of a branch among those of one reserved connection, which keeps its session from each to the
 * next. */
typedef struct turn {
    /* drawn by the client */
    uint64_t reservation;
    /* rises with each branch; the first one has 1, and reserves the connection */
    uint64_t number;
    /* how many of the earlier branches have committed, as far as the client knows */
    uint64_t commits;
} turn_t;

/* An agent's report on one branch, while some branch waits for a lock. */
typedef struct lock_party {
    gtrid_t gtrid;
    uint64_t token;
    /* how many of its statements have ended; 0 for an enlisted branch */
    uint32_t statement;
} lock_party_t;

/* A branch waits for a lock of another one in the same resource manager. */
typedef struct lock_wait {
    lock_party_t waiter;
    lock_party_t blocker;
    /* a stopping agent holds the waiter back until the blocker has ended */
    bool is_paused;
} lock_wait_t;

/* PAXOS_PREVOTE */
typedef struct msg_paxos_prevote {
    /* the first slot that the candidate does not know to be chosen */
    uint64_t from;
    /* in a roll call: as in Promise */
    uint64_t run;
} msg_paxos_prevote_t;

/* PAXOS_PREVOTED */
typedef struct msg_paxos_prevoted {
    /* 0: it would promise */
    int32_t code;
    epoch_t promised;
    /* of the replica that has asked */
    uint64_t run;
    uint64_t from;
    uint64_t to;
    /* the sender's last slot */
    uint64_t last;
    /* the highest promise that an earlier run of the receiver has had on its disk */
    uint64_t your_round;
    /* the highest stored_slot of such a run */
    uint64_t your_slot;
} msg_paxos_prevoted_t;

/* PAXOS_PREPARE */
typedef struct msg_paxos_prepare {
    /* the first slot whose value is wanted */
    uint64_t from;
    /* whose leader gave up its lease for this one; absent: none did */
    epoch_t prior;
} msg_paxos_prepare_t;

/* PAXOS_PROMISE */
typedef struct msg_paxos_promise {
    /* whose values this part has */
    uint64_t from;
    uint64_t to;
    /* the first slot that can be had value by value */
    uint64_t first;
    /* the last one that was accepted */
    uint64_t last;
    /* the random number of the sender's process */
    uint64_t run;
} msg_paxos_promise_t;

/* PAXOS_ACCEPTED */
typedef struct msg_paxos_accepted {
    uint64_t from;
    uint64_t to;
    /* as in Promise */
    uint64_t run;
    /* the highest slot for which the sender's disk has a value */
    uint64_t stored_slot;
} msg_paxos_accepted_t;

/* PAXOS_HEARTBEAT, PAXOS_GRANT */
typedef struct msg_paxos_heartbeat {
    /* of the heartbeat, like sent_ms */
    uint64_t number;
    /* by the leader's clock */
    uint64_t sent_ms;
    /* as in Promise */
    uint64_t run;
    /* of a leader that has given way to a better replica in the last minute; 0: none has */
    uint64_t handover_round;
    /* as in Accepted */
    uint64_t stored_slot;
    /* the disk of this replica's log is nearly full */
    bool space_low;
    /* an entry has waited for this replica's disk for a second */
    bool is_stalled;
    /* as in AgentHello */
    uint32_t version;
} msg_paxos_heartbeat_t;

/* PAXOS_FETCH */
typedef struct msg_paxos_fetch {
    uint64_t from;
} msg_paxos_fetch_t;

/* PAXOS_CHECKPOINT_FETCH, PAXOS_CHECKPOINT */
typedef struct msg_paxos_checkpoint {
    /* the checkpoint is of the state behind it */
    uint64_t slot;
    uint64_t offset;
    /* of the whole checkpoint */
    uint64_t size;
    /* of all up to the end of this chunk */
    uint64_t digest;
} msg_paxos_checkpoint_t;

/* PAXOS_TRANSFER */
typedef struct msg_paxos_transfer {
    /* 0: a request; 1: lack of space; 2: a stalled disk */
    uint32_t reason;
} msg_paxos_transfer_t;

/* PAXOS_JOIN */
typedef struct msg_paxos_join {
    uint32_t n_members;
    /* one: the replica itself */
    const member_t *members;
    /* how far its log has come */
    uint64_t durable;
} msg_paxos_join_t;

/* SESSION_OPEN */
typedef struct msg_session_open {
    uint64_t nonce;
    /* on a connection without a key: the digest of the key with which the client reaches agents, or 0 */
    uint64_t key;
} msg_session_open_t;

/* SESSION_OPENED */
typedef struct msg_session_opened {
    int32_t code;
    uint64_t session;
    uint64_t cluster;
    uint64_t nonce;
    uint32_t lease_ms;
    uint32_t n_members;
    const member_t *members;
} msg_session_opened_t;

/* SESSION_KEEPALIVE */
typedef struct msg_session_keepalive {
    uint64_t session;
    uint64_t cluster;
    uint64_t low;
    /* a number that the answer repeats, which proves that the answer is newer; 0: none */
    uint64_t probe;
    /* the process's name, for operators: at most 63 printable ASCII bytes, or empty */
    char client[CLIENT_NAME_MAX + 1];
    /* the n of the session's next transaction; 0: the client does not tell, and sends no body */
    uint64_t next;
    /* the digest of the AgentKeys that the client uses; 0: none has come */
    uint64_t agent_keys;
    /* by the client's clock; a client with a key must send it */
    uint64_t sent_ms;
} msg_session_keepalive_t;

/* SESSION_ALIVE */
typedef struct msg_session_alive {
    int32_t code;
    uint64_t session;
    uint64_t cluster;
    /* the low-water mark on record */
    uint64_t low;
    uint32_t lease_ms;
    uint32_t n_members;
    const member_t *members;
    /* the version of the directory */
    uint64_t directory;
    /* of the SessionKeepalive that it answers */
    uint64_t probe;
    /* the digest of the leader's AgentKeys; 0: it has no keyring */
    uint64_t agent_keys;
    /* of the SessionKeepalive, if that has the same digest: the agent lease counts from then */
    uint64_t sent_ms;
} msg_session_alive_t;

/* SESSION_CLOSE */
typedef struct msg_session_close {
    uint64_t session;
    uint64_t cluster;
} msg_session_close_t;

/* DIRECTORY */
typedef struct msg_directory {
    /* the answer has the keys of this session; 0: of none */
    uint64_t session;
} msg_directory_t;

/* DIRECTORY_REPLY */
typedef struct msg_directory_reply {
    uint32_t n_entries;
    const rm_entry_t *entries;
    /* of the directory; another one whenever the directory has changed */
    uint64_t version;
    /* 0: the body is empty */
    uint64_t session;
} msg_directory_reply_t;

/* COMMIT */
typedef struct msg_commit {
    uint64_t low;
    uint32_t timeout_ms;
    /* Commit: answer when the decision is durable, not when every branch has applied it */
    bool decision_logged;
    /* Commit, Phase2: the agent itself tells the client that its branch is committed (BranchEnded);
     * Phase2Done: the client knows it */
    bool tell_client;
    uint32_t n_branches;
    const branch_ref_t *branches;
    char label[LABEL_MAX + 1];
} msg_commit_t;

/* ROLLBACK */
typedef struct msg_rollback {
    uint32_t n_branches;
    const branch_ref_t *branches;
} msg_rollback_t;

/* OUTCOME_QUERY */
typedef struct msg_outcome_query {
    /* its number, counted by the session */
    uint64_t query;
    /* the client knows that the transaction has more than one branch */
    bool multi_branch;
    bool settles;
    uint64_t key;
    uint64_t principal;
    /* a called service also asks for the outcome of its own part */
    bool of_call;
    uint32_t n_branches;
    /* with of_call: those of its receipt; none if it has only read */
    const branch_ref_t *branches;
} msg_outcome_query_t;

/* OUTCOME, DECISION */
typedef struct msg_outcome {
    /* 0 committed, 1 rolled back, 2 mixed, 3 hazard, 4 unknown, 5 pending, 6 forgotten; or an error */
    int32_t code;
    uint64_t low;
    /* the OutcomeQuery that it answers at once; else 0 */
    uint64_t query;
    /* readers wait for commits to end, so enlisted_done must be sent at once */
    bool hurry;
    /* has bit (token / 2) % 64 for each branch whose Phase2Done has said `presumed` */
    uint64_t presumed_set;
    bool has_times;
    /* from Commit until the last vote */
    uint32_t prepare_ms;
    /* the token of that branch; 0: all votes came with Commit */
    uint64_t last_voter;
    /* from the decision until this message */
    uint32_t commit_ms;
    bool has_call_code;
    int32_t call_code;
} msg_outcome_t;

/* EXEC */
typedef struct msg_exec {
    uint64_t low;
    /* of the transaction, from now */
    uint32_t timeout_ms;
    /* Exec: the agent prepares the branch after this statement */
    bool last;
    uint64_t incarnation;
    uint32_t seq;
    uint32_t acked;
    /* enum Isolation. */
    uint8_t isolation;
    /* with the first statement of a branch */
    char label[LABEL_MAX + 1];
    /* enum SnapshotStep.  a step has no body, and is not LAST */
    uint8_t snapshot;
    /* for how long the transaction has had a branch elsewhere; 0: it has none */
    uint32_t held_ms;
    /* a digest of the names of all databases that the transaction will use; 0: not known */
    uint32_t databases;
    /* the agent holds back this connection's large results, until an Exec without this */
    bool pauses_results;
    /* with the first statement of a branch: the database refuses writes */
    bool read_only;
    /* how many transactions with branches wait for this one; they count for held_ms, too */
    uint32_t depth;
    bool keeps_order;
    bool is_reminder;
    /* with the first statement of a branch that runs on a reserved connection */
    turn_t turn;
    /* the transaction only asks about the server, so its rollback is not counted */
    bool is_question;
} msg_exec_t;

/* EXEC_REPLY */
typedef struct msg_exec_reply {
    int32_t code;
    /* ExecReply: the body holds a result */
    bool has_result;
    /* enum Vote.  answers LAST */
    uint8_t vote;
    uint64_t incarnation;
    uint32_t seq;
    /* with the vote; the client copies both into its Commit */
    uint64_t lock;
    bool marked;
    /* as in Sweep.  SNAPSHOT_RESERVE is answered with epoch, era and lock, which go into snapshot_open */
    uint64_t era;
    /* as in RmEntry: the client must send Commit, and not BranchCommit */
    bool needs_prepare;
    /* for how long the branch has waited for its connection */
    uint32_t waited_ms;
    uint32_t reserved_ms;
} msg_exec_reply_t;

/* BRANCH_ROLLBACK */
typedef struct msg_branch_rollback {
    /* the application has committed this snapshot, which has a reserved connection */
    bool keeps_settings;
} msg_branch_rollback_t;

/* BRANCH_COMMIT */
typedef struct msg_branch_commit {
    /* BranchCommit: nobody was asked to commit the branch before, not even its database */
    bool first;
    uint32_t count;
    /* the agent has made this request of a Fence, so an open branch is rolled back */
    bool is_fence;
} msg_branch_commit_t;

/* BRANCH_ENDED, FENCED */
typedef struct msg_branch_ended {
    /* 5 (TXC_PENDING) answers BranchRollback: the branch may be prepared, so the leader must end it */
    int32_t code;
    /* BranchEnded: "rolled back" rests on a missing marker */
    bool unmarked;
    /* these three fields repeat those of Phase2 */
    bool has_times;
    uint32_t prepare_ms;
    uint64_t last_voter;
    /* from Phase2 until this message */
    uint32_t commit_ms;
} msg_branch_ended_t;

/* AGENT_HELLO */
typedef struct msg_agent_hello {
    uint64_t cluster;
    uint32_t n_entries;
    const rm_entry_t *entries;
    uint64_t incarnation;
    char agent[AGENT_NAME_MAX + 1];
    /* the highest version of the cluster that the agent knows (src/base/version.h) */
    uint32_t version;
} msg_agent_hello_t;

/* AGENT_WELCOME */
typedef struct msg_agent_welcome {
    /* not TXC_OK: the agent is refused */
    int32_t code;
    uint64_t cluster;
    /* of the hello that it answers */
    uint64_t incarnation;
    uint32_t n_members;
    const member_t *members;
    /* for the leader's own log message */
    char agent[AGENT_NAME_MAX + 1];
} msg_agent_welcome_t;

/* PREPARE */
typedef struct msg_prepare {
    /* Prepare: all others voted yes: commit, or never */
    bool last_resource;
    uint32_t count;
} msg_prepare_t;

/* VOTE */
typedef struct msg_vote {
    /* enum Vote. */
    uint8_t vote;
    /* a yes counts only while the directory lists this lock */
    uint64_t lock;
    bool marked;
    /* MODE_3PC: of the prepare that it answered first; counts in no other */
    epoch_t cast;
    /* as in BranchRef */
    bool read_only;
    /* with a yes: the database has the branch's marker as committed */
    bool has_committed;
    /* with a no: the database has neither the branch nor its marker */
    bool is_absent;
} msg_vote_t;

/* PHASE2_COMMIT, PHASE2_ROLLBACK */
typedef struct msg_phase2 {
    /* Inquiry, Phase2: the branch has voted read-only */
    bool read_only;
    /* Commit, Phase2: the agent itself tells the client that its branch is committed (BranchEnded);
     * Phase2Done: the client knows it */
    bool tell_client;
    /* Phase2: the application is considered dead, so the agent does not wait for it */
    bool session_closed;
    /* the branch is known to have a marker */
    bool marked;
    /* readers wait for commits to end, so Phase2Done must be sent at once */
    bool hurry;
    /* no library is ending the branch, and no order was sent before, so it is probably still prepared */
    bool is_first;
    /* as in Outcome, for the client */
    bool has_times;
    uint32_t prepare_ms;
    uint64_t last_voter;
} msg_phase2_t;

/* PHASE2_DONE, ENLISTED_DONE */
typedef struct msg_phase2_done {
    /* Commit, Phase2: the agent itself tells the client that its branch is committed (BranchEnded);
     * Phase2Done: the client knows it */
    bool client_told;
    /* enum Heuristic.  how the branch has ended instead */
    uint8_t heur;
    /* under which the database was asked; the message counts only while the directory lists it */
    uint64_t lock;
    /* the branch has a marker, or should have one */
    bool marked;
    /* enum Vote.  the outcome that it acknowledges.  YES: commit, NO: rollback.  NONE, only in
     * enlisted_done: the library could not end the branch, so the agent must do it */
    uint8_t outcome;
    /* the agent has not found the branch, and no marker tells how it has ended */
    bool presumed;
} msg_phase2_done_t;

/* INQUIRY */
typedef struct msg_inquiry {
    /* of the transaction; 0: the agent has not run the branch, and does not know it */
    uint32_t timeout_ms;
    /* Inquiry, Phase2: the branch has voted read-only */
    bool read_only;
    /* Inquiry: the branch has ended; may the agent forget that? */
    bool finished;
    /* Inquiry, MODE_3PC: the transaction has no other branch, or this one is still open */
    bool only;
    /* Inquiry: the branch began under the leadership of the message's epoch */
    bool young;
    /* enum Heuristic.  FINISHED: how it ended, of which L may not have heard */
    uint8_t heur;
    /* how long the branch has been in doubt */
    uint64_t age_ms;
    /* of the database's cursor, read before the branch was seen; 0: the database has a gap, or can have
     * gone back unnoticed.  The leader presumes no rollback if it may have forgotten a commit after this
     * slot */
    uint64_t swept_slot;
} msg_inquiry_t;

/* INQUIRY_PENDING */
typedef struct msg_inquiry_pending {
    int32_t code;
    /* the application has not asked for the commit yet, and its time-out has not passed */
    bool is_open;
} msg_inquiry_pending_t;

/* ENDED */
typedef struct msg_ended {
    int32_t code;
    /* enum Heuristic.  as it is on record, or as L was asked */
    uint8_t heur;
} msg_ended_t;

/* NOT_LEADER */
typedef struct msg_not_leader {
    /* 0: nobody is known to lead */
    uint32_t replica;
    uint32_t n_members;
    const member_t *members;
    /* the replica that sends this message */
    uint32_t answerer;
    /* it passes the messages that have RELAY_REQUESTED on to the leader */
    bool relays;
} msg_not_leader_t;

/* PAXOS_PREVOTE, PAXOS_PREVOTED, PAXOS_PREPARE, PAXOS_PROMISE, PAXOS_ACCEPT, PAXOS_ACCEPTED, PAXOS_REJECT,
 * PAXOS_HEARTBEAT, PAXOS_GRANT, PAXOS_FETCH, PAXOS_CHOSEN, PAXOS_CHECKPOINT_FETCH, PAXOS_CHECKPOINT,
 * PAXOS_TRANSFER, PAXOS_JOIN */
typedef struct msg_paxos {
    uint64_t cluster;
    uint32_t replica;
    uint64_t chosen_slot;
    uint64_t settings;
    uint64_t disk;
    uint64_t your_disk;
    union {
        msg_paxos_prevote_t prevote;
        msg_paxos_prevoted_t prevoted;
        msg_paxos_prepare_t prepare;
        msg_paxos_promise_t promise;
        msg_paxos_accepted_t accepted;
        msg_paxos_heartbeat_t heartbeat;
        msg_paxos_fetch_t fetch;
        msg_paxos_checkpoint_t checkpoint;
        msg_paxos_transfer_t transfer;
        msg_paxos_join_t join;
    };
} msg_paxos_t;

/* SWEEP_REQUEST */
typedef struct msg_sweep_request {
    uint64_t lock;
    cursor_t cursor;
    /* the body has all markers of commits that the database holds */
    bool has_markers;
    /* the agent has held its lock in a scan that began after Sweep had named this rival */
    uint64_t outlived;
    /* another session has or waits for a lock on the table of the markers */
    bool is_blocked;
    /* the agent compares its copy of the database with the commits that the answer lists */
    bool verifies;
    /* it has done so under this lock.  An agent that never does sets neither */
    bool is_verified;
    /* with verifies: an operator has accepted what this copy lacks of the commits up to here */
    cursor_t accepted;
} msg_sweep_request_t;

/* TERMINATE, PARTICIPANT_STATE, PRE_DECIDE, PRE_DECIDED, DECIDED */
typedef struct msg_participant {
    /* enum Vote.  of the terminator's own last attempt */
    uint8_t vote;
    uint32_t n_branches;
    /* all participants but the group */
    const branch_ref_t *branches;
    uint64_t lock;
    uint64_t database;
    /* that was asked for */
    uint64_t number;
    /* ParticipantState: the vote is the final state */
    bool final;
    /* the highest number that this participant has granted */
    uint64_t elected;
    /* the number of the last PreCommit or PreAbort that it took */
    uint64_t attempt;
    /* with FINAL: the database had no row, so the branch has not voted, or has ended long ago */
    bool is_refusal;
} msg_participant_t;

/* LOCK_WAITS */
typedef struct msg_lock_waits {
    uint32_t n_waits;
    /* at most 1,024; all that there are now */
    const lock_wait_t *waits;
    /* the waits for the agent's connections and memory, which are reported apart from those for locks */
    bool in_agent;
} msg_lock_waits_t;

/* DEADLOCK */
typedef struct msg_deadlock {
    /* as in LockParty; if more have ended since, the message is void */
    uint32_t statement;
    /* the two transactions wait for each other */
    gtrid_t other;
    /* the branch waits for a lock; else another one waits for it */
    bool waits;
    /* answers LockWait.is_paused: the branch begins, and nobody is rolled back */
    bool ends_pause;
} msg_deadlock_t;

/* KV_CHANGE */
typedef struct msg_kv_change {
    uint64_t session;
    uint64_t cluster;
    /* counted by the client; below low + 4,096 */
    uint64_t number;
    /* by the client's clock, not 0 */
    uint64_t sent_ms;
    /* the client needs no answer below this number */
    uint64_t low;
} msg_kv_change_t;

/* KV_READ */
typedef struct msg_kv_read {
    uint64_t session;
    uint64_t cluster;
    uint64_t number;
    uint64_t sent_ms;
    /* enum Read. */
    uint8_t what;
    /* or the prefix */
    char name[KV_NAME_MAX + 1];
    uint64_t after;
    /* the client wants to cache the entry */
    bool keep;
    /* answer a watch with 5 (TXC_PENDING) if nothing has changed */
    bool again;
} msg_kv_read_t;

/* KV_REPLY */
typedef struct msg_kv_reply {
    int32_t code;
    uint64_t session;
    /* the session's locks are held for so long after sent_ms */
    uint32_t lease_ms;
    uint64_t number;
    uint64_t sent_ms;
    /* of a read; the version of a change; the sequencer of a lock */
    uint64_t position;
    /* the library may cache the entry, unless an invalidation above `invalidated` has come */
    bool keep;
    uint64_t invalidated;
} msg_kv_reply_t;

/* KV_RENEW */
typedef struct msg_kv_renew {
    uint64_t session;
    uint64_t cluster;
    uint64_t sent_ms;
    /* of this epoch: the cache has carried out all invalidations up to this one */
    uint64_t invalidated;
} msg_kv_renew_t;

/* KV_RENEWED */
typedef struct msg_kv_renewed {
    /* -13 (TXC_ESESSION): the session's lease is over */
    int32_t code;
    uint64_t session;
    /* of locks and of the cache, after sent_ms */
    uint32_t lease_ms;
    uint64_t sent_ms;
    /* the number of the last one */
    uint64_t invalidated;
    /* the list is not complete: empty the cache */
    bool drop_all;
} msg_kv_renewed_t;

/* SWEEP */
typedef struct msg_sweep {
    /* of the request */
    uint64_t lock;
    /* the cursor of the request */
    cursor_t from;
    /* the cursor after this sweep */
    cursor_t to;
    /* enum RmState.  STANDBY and REJECTED order no sweep */
    uint8_t rm_state;
    /* of the request: the body has all markers for which the log has no outcome */
    bool has_markers;
    /* further markers are due after this sweep */
    bool more;
    /* grows within an epoch when the leader loses track of a commit */
    uint64_t era;
    /* the lock of another agent for the same database, or 0 */
    uint64_t rival;
    /* not 0: this is no answer, but the order to end the session that holds the lock, if the database has
     * this identity */
    uint64_t take_over;
    /* this is no answer, but a notice that no agent holds the lock of this database */
    bool is_vacant;
    /* the log has forgotten commits after `from` */
    bool has_forgotten;
    /* an operator has accepted the copy with this lock, whatever it lacks */
    bool is_accepted;
} msg_sweep_t;

/* ROLLBACK_NOTICE, ROLLBACK_COPY */
typedef struct msg_rollback_notice {
    char label[LABEL_MAX + 1];
} msg_rollback_notice_t;

/* SNAPSHOT_OPEN, SNAPSHOT_CLOSE */
typedef struct msg_snapshot {
    uint32_t n_branches;
    /* 1 to 256; only rm and lock are used */
    const branch_ref_t *branches;
    /* counted by the reader from 1 */
    uint32_t attempt;
    /* snapshot_open: the longest pause of commits; 0: the leader's snapshot/pause */
    uint32_t pause_ms;
    /* snapshot_open: of the reservations */
    uint64_t era;
    /* snapshot_close: of snapshot_ready; 0: the reader gives up */
    uint64_t number;
} msg_snapshot_t;

/* SNAPSHOT_READY, SNAPSHOT_CLOSED */
typedef struct msg_snapshot_reply {
    int32_t code;
    uint32_t attempt;
    /* snapshot_ready with code 0: of the last commit that has passed; at least 1 */
    uint64_t number;
} msg_snapshot_reply_t;

/* PRINCIPAL_QUERY */
typedef struct msg_principal_query {
    uint64_t session;
} msg_principal_query_t;

/* PRINCIPAL_REPLY */
typedef struct msg_principal_reply {
    uint64_t session;
    uint64_t cluster;
    /* the digest of the role and name that has opened the session, or else SessionOpen.key */
    uint64_t principal;
} msg_principal_reply_t;

/* MIXED_REPORT */
typedef struct msg_mixed_report {
    /* the library does not know how the branch has ended */
    bool is_hazard;
    /* of JoinReply, if the sender is a callee, and so does not own the session; otherwise 0 */
    uint64_t voucher;
} msg_mixed_report_t;

/* JOIN */
typedef struct msg_join {
    /* a secret random number, which the callee draws anew each time that it joins */
    uint64_t part;
    /* of the ticket */
    uint64_t seal;
    /* the branch needs a pad of its own (src/base/proof.h) */
    bool may_have_siblings;
} msg_join_t;

/* JOIN_REPLY */
typedef struct msg_join_reply {
    /* TXC_ENOTREADY: ask again */
    int32_t code;
    uint64_t part;
    uint64_t proof;
    uint64_t pad;
    uint64_t voucher;
    /* the branch in the request was ended, because it waited for its own transaction */
    bool waited_for_sibling;
} msg_join_reply_t;

/* REPLICATION_QUERY */
typedef struct msg_replication_query {
    uint64_t lock;
    uint64_t number;
} msg_replication_query_t;

/* REPLICATION_REPLY */
typedef struct msg_replication_reply {
    /* with any other code, the leader asks again */
    int32_t code;
    uint64_t lock;
    uint64_t number;
} msg_replication_reply_t;

/* OUTCOME_NOTICE */
typedef struct msg_outcome_notice {
    /* 0 committed, 1 rolled back, 5 pending */
    int32_t code;
} msg_outcome_notice_t;

/* NAME_NOTICE */
typedef struct msg_name_notice {
    char label[LABEL_MAX + 1];
} msg_name_notice_t;

/* RESERVATION_NOTICE */
typedef struct msg_reservation_notice {
    uint64_t reservation;
    /* otherwise the connection's idle time begins anew */
    bool ends;
} msg_reservation_notice_t;

/* The members of the union in msg_t. */
#define MESSAGE_STRUCTS \
    msg_session_open_t session_open; \
    msg_session_opened_t session_opened; \
    msg_session_keepalive_t session_keepalive; \
    msg_session_alive_t session_alive; \
    msg_session_close_t session_close; \
    msg_directory_t directory; \
    msg_directory_reply_t directory_reply; \
    msg_commit_t commit; \
    msg_rollback_t rollback; \
    msg_outcome_query_t outcome_query; \
    msg_outcome_t outcome; \
    msg_exec_t exec; \
    msg_exec_reply_t exec_reply; \
    msg_branch_rollback_t branch_rollback; \
    msg_branch_commit_t branch_commit; \
    msg_branch_ended_t branch_ended; \
    msg_agent_hello_t agent_hello; \
    msg_agent_welcome_t agent_welcome; \
    msg_prepare_t prepare; \
    msg_vote_t vote; \
    msg_phase2_t phase2; \
    msg_phase2_done_t phase2_done; \
    msg_inquiry_t inquiry; \
    msg_inquiry_pending_t inquiry_pending; \
    msg_ended_t ended; \
    msg_not_leader_t not_leader; \
    msg_paxos_t paxos; \
    msg_sweep_request_t sweep_request; \
    msg_participant_t participant; \
    msg_lock_waits_t lock_waits; \
    msg_deadlock_t deadlock; \
    msg_kv_change_t kv_change; \
    msg_kv_read_t kv_read; \
    msg_kv_reply_t kv_reply; \
    msg_kv_renew_t kv_renew; \
    msg_kv_renewed_t kv_renewed; \
    msg_sweep_t sweep; \
    msg_rollback_notice_t rollback_notice; \
    msg_snapshot_t snapshot; \
    msg_snapshot_reply_t snapshot_reply; \
    msg_principal_query_t principal_query; \
    msg_principal_reply_t principal_reply; \
    msg_mixed_report_t mixed_report; \
    msg_join_t join; \
    msg_join_reply_t join_reply; \
    msg_replication_query_t replication_query; \
    msg_replication_reply_t replication_reply; \
    msg_outcome_notice_t outcome_notice; \
    msg_name_notice_t name_notice; \
    msg_reservation_notice_t reservation_notice;

#endif
