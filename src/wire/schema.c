/* The correspondence of core's structures and txcoord.proto, field by field, with the bounds of each. */
#include "wire/shape.h"

#include "core/common/markers.h"
#include "wire/frame.h"
#include "wire/txcoord.pb-c.h"

/* Offsets; a member whose size is not the expected one does not compile. */
#define OFFSET(type, member, size)                                                                           \
    (uint16_t) (offsetof (type, member) +                                                                    \
                0 * sizeof (char[sizeof (((type *) NULL)->member) == (size) ? 1 : -1]))
#define BYTES sizeof (ProtobufCBinaryData)

/* clang-format off */
/* WIRE and CORE name the two structures; PART is the one within core's that has the field: empty, or `name.`.  Both sides call a
 * field the same. */
#define FIELD(form, name, member, size)                                                                       \
                        .kind = FIELD_##form, .wire = OFFSET (WIRE, name, size), .core = OFFSET (CORE, member, size)
#define U32(name)       {FIELD (U32, name, PART name, 4)}
#define I32(name)       {FIELD (I32, name, PART name, 4)}
#define U64(name)       {FIELD (U64, name, PART name, 8)}
#define ID(name)        {FIELD (U64, name, PART name, 8), .required = true}
#define BOOL(name)      {.kind = FIELD_BOOL, .wire = OFFSET (WIRE, name, sizeof (protobuf_c_boolean)),        \
                         .core = OFFSET (CORE, PART name, 1)}
/* A bit of the wire's flags, which is a bool of core's structure. */
#define FLAG(name, bit) {.kind = FIELD_FLAG, .wire = OFFSET (WIRE, flags, 4),                                \
                         .core = OFFSET (CORE, PART name, 1), .max = TXCOORD__FLAG__FLAG_##bit}
#define ENUM(name, from, to)                                                                                  \
                        {.kind = FIELD_ENUM, .wire = OFFSET (WIRE, name, sizeof (int)),                       \
                         .core = OFFSET (CORE, PART name, 1), .min = (from), .max = (to)}
#define CHARS(name, member, most, letters, needed)                                                            \
                        {.kind = FIELD_TEXT, .wire = OFFSET (WIRE, name, BYTES),                              \
                         .core = OFFSET (CORE, member, (most) + 1), .max = (most),                            \
                         .alphabet = ALPHABET_##letters, .required = (needed)}
#define NAME(name)      CHARS (name, PART name, RM_NAME_MAX, NAME, true)
#define NO_NAME(name)   CHARS (name, PART name, RM_NAME_MAX, NAME, false) /* may be empty */
#define ENDPOINT        CHARS (endpoint, PART endpoint, ENDPOINT_MAX, ENDPOINT, false)
#define TEXT(name, most) CHARS (name, PART name, most, TEXT, false)
#define VOTE(name)      ENUM (name, 0, VOTE_NO_NOT_FINAL)
#define HEUR            ENUM (heur, 0, HEUR_HAZARD)
#define SUB(name, member, type, needed)                                                                       \
                        {.kind = FIELD_SUB, .wire = OFFSET (WIRE, name, sizeof (void *)),                     \
                         .core = OFFSET (CORE, member, sizeof (type)), .shape = &s_##type, .required = (needed)}
#define BALLOT(name)    SUB (name, PART name, epoch_t, false)
#define CURSOR(name)    SUB (name, PART name, cursor_t, false)
#define LIST(name, most, type, loan, size)                                                                    \
                        {.kind = FIELD_LIST, .wire = OFFSET (WIRE, n_##name, sizeof (size_t)),                \
                         .core = OFFSET (CORE, PART name, size), .count = OFFSET (CORE, PART n_##name, 4),    \
                         .max = (most), .shape = &s_##type, .borrowed = (loan)}
#define BRANCHES        LIST (branches, BRANCHES_MAX, branch_ref_t, true, sizeof (void *))
#define ENTRIES         LIST (entries, AGENTS_MAX * RMS_MAX, rm_entry_t, true, sizeof (void *))
#define MEMBERS         LIST (members, REPLICAS_MAX, member_t, true, sizeof (void *))
/* The fields in the common head of a message or a record. */
#define EPOCH           SUB (epoch, epoch, epoch_t, false)
#define GTRID           SUB (gtrid, gtrid, gtrid_t, true)
#define TOKEN           {FIELD (U64, token, token, 8)}
#define RM              CHARS (rm, rm, RM_NAME_MAX, NAME, true)
#define BRANCH          GTRID, RM, TOKEN /* the fields that identify a branch */
#define ERROR           {.kind = FIELD_LOAN, .wire = OFFSET (WIRE, error, sizeof (void *)),                   \
                         .core = OFFSET (CORE, error, sizeof (void *)), .shape = &s_error_info_t}
#define BODY(most)      {.kind = FIELD_BODY, .wire = OFFSET (WIRE, body, BYTES),                              \
                         .core = OFFSET (CORE, body, sizeof (void *)), .max = (most)}
#define OF_REPLICA      {FIELD (U32, replica, paxos.replica, 4), .required = true},                           \
                        {FIELD (U64, cluster, paxos.cluster, 8)}, {FIELD (U64, settings, paxos.settings, 8)}, \
                        {FIELD (U64, disk, paxos.disk, 8)}, {FIELD (U64, your_disk, paxos.your_disk, 8)},     \
                        {FIELD (U64, chosen_slot, paxos.chosen_slot, 8)}
/* clang-format on */

/* Defines a shape.  The arguments are the shape's name, the name of the protobuf message, and the fields. */
#define SHAPE(name, message, ...)                                                                            \
    static const field_t name##_fields[] = {__VA_ARGS__};                                                    \
    static const shape_t name = {                                                                            \
        .descriptor = &txcoord__##message##__descriptor,                                                     \
        .fields = name##_fields,                                                                             \
        .n_fields = sizeof name##_fields / sizeof *name##_fields,                                            \
        .core_size = sizeof (CORE),                                                                          \
    };

#define PART

/* --- values ---------------------------------------------------------------- */

#define WIRE Txcoord__Gtrid
#define CORE gtrid_t
SHAPE (s_gtrid_t, gtrid, ID (cluster), ID (session), ID (n), ENUM (mode, MODE_2PC, MODE_REMOVED),
       BOOL (recorded))
#undef WIRE
#undef CORE

#define WIRE Txcoord__Epoch
#define CORE epoch_t
SHAPE (s_epoch_t, epoch, ID (round),
       {FIELD (U32, replica, replica, 4), .required = true}) /* EPOCH_NONE is not sent */
#undef WIRE
#undef CORE

#define WIRE Txcoord__Error
#define CORE errinfo_t
SHAPE (s_error_info_t, error, I32 (code), I32 (native), U32 (statement),
       CHARS (sqlstate, sqlstate, SQLSTATE_MAX, SQLSTATE, false), NO_NAME (rm), TEXT (text, TEXT_MAX))
#undef WIRE
#undef CORE

#define WIRE Txcoord__BranchRef
#define CORE branch_ref_t
SHAPE (s_branch_ref_t, branch_ref, NAME (rm), U64 (token), U32 (count), VOTE (vote), BALLOT (vote_epoch),
       U64 (lock), BOOL (marked), ENDPOINT, BOOL (owned), BOOL (read_only))
#undef WIRE
#undef CORE

#define WIRE Txcoord__RmEntry
#define CORE rm_entry_t
SHAPE (s_rm_entry_t, rm_entry, NAME (rm), NO_NAME (agent), ENDPOINT, U64 (incarnation), BOOL (up),
       BOOL (last_resource), TEXT (trouble, TEXT_MAX), U64 (trouble_ms), U64 (database), BOOL (markers),
       BOOL (ends_sessions), U64 (lock), U32 (foreign), I32 (code), BOOL (no_snapshots))
#undef WIRE
#undef CORE

#define WIRE Txcoord__Cursor
#define CORE cursor_t
SHAPE (s_cursor_t, cursor, BALLOT (epoch), U64 (slot), BOOL (gap))
#undef WIRE
#undef CORE

#define WIRE Txcoord__LockParty
#define CORE lock_party_t
SHAPE (s_lock_party_t, lock_party, SUB (gtrid, gtrid, gtrid_t, true), U64 (token), U32 (statement))
#undef WIRE
#undef CORE

#define WIRE Txcoord__LockWait
#define CORE lock_wait_t
SHAPE (s_lock_wait_t, lock_wait, SUB (waiter, waiter, lock_party_t, true),
       SUB (blocker, blocker, lock_party_t, true))
#undef WIRE
#undef CORE

#define WIRE Txcoord__Member
#define CORE member_t
SHAPE (s_member_t, member, {FIELD (U32, id, id, 4), .required = true}, U64 (disk), ENDPOINT)
#undef WIRE
#undef CORE

/* --- messages -------------------------------------------------------------- */

#undef PART
#define CORE msg_t

#define WIRE Txcoord__SessionOpen
#define PART session_open.
SHAPE (s_session_open, session_open, U64 (nonce))
#undef WIRE
#undef PART
#define WIRE Txcoord__SessionOpened
#define PART session_opened.
SHAPE (s_session_opened, session_opened, U64 (nonce), U64 (session), U64 (cluster), U32 (lease_ms),
       I32 (code), EPOCH, MEMBERS)
#undef WIRE
#undef PART
#define WIRE Txcoord__SessionKeepalive
#define PART session_keepalive.
SHAPE (s_session_keepalive, session_keepalive, U64 (session), U64 (cluster), U64 (low), U64 (probe),
       CHARS (client, PART client, CLIENT_NAME_MAX, PRINTABLE, false))
#undef WIRE
#undef PART
#define WIRE Txcoord__SessionAlive
#define PART session_alive.
SHAPE (s_session_alive, session_alive, U64 (session), U64 (cluster), U64 (low), U32 (lease_ms), I32 (code),
       EPOCH, MEMBERS, U64 (directory), U64 (probe))
#undef WIRE
#undef PART
#define WIRE Txcoord__SessionClose
#define PART session_close.
SHAPE (s_session_close, session_close, U64 (session), U64 (cluster))
#undef WIRE
#undef PART
#define WIRE Txcoord__DirectoryReply
#define PART directory_reply.
SHAPE (s_directory_reply, directory_reply, EPOCH, ENTRIES, U64 (version))
#undef WIRE
#undef PART
static const shape_t s_directory = {.descriptor = &txcoord__directory__descriptor};

#define WIRE Txcoord__Commit
#define PART commit.
SHAPE (s_commit, commit, GTRID, BRANCHES, U64 (low), U32 (timeout_ms),
       FLAG (decision_logged, DECISION_LOGGED), FLAG (tell_client, TELL_CLIENT),
       CHARS (label, PART label, LABEL_MAX, PRINTABLE, false), BODY (NAME_ITEMS_MAX))
#undef WIRE
#undef PART
#define WIRE Txcoord__Rollback
#define PART rollback.
SHAPE (s_rollback, rollback, GTRID, BRANCHES)
#undef WIRE
#undef PART
#define WIRE Txcoord__RollbackNotice
#define PART rollback_notice.
SHAPE (s_rollback_notice, rollback_notice, GTRID, ERROR,
       CHARS (label, PART label, LABEL_MAX, PRINTABLE, false))
#undef WIRE
#undef PART
#define WIRE Txcoord__OutcomeQuery
#define PART outcome_query.
SHAPE (s_outcome_query, outcome_query, GTRID, U64 (question), BOOL (several))
#undef WIRE
#undef PART
#define WIRE Txcoord__Outcome
#define PART outcome.
SHAPE (s_outcome, outcome, GTRID, EPOCH, I32 (code), ERROR, U64 (low), U64 (question), BOOL (hurry))
#undef WIRE
#undef PART

#define WIRE Txcoord__Exec
#define PART exec.
SHAPE (s_exec, exec, BRANCH, U64 (origin), U32 (seq), U32 (acked), U32 (timeout_ms),
       ENUM (isolation, 0, TXCOORD__ISOLATION__ISOLATION_SERIALIZABLE), FLAG (last, LAST), U64 (incarnation),
       U64 (low), BODY (STATEMENT_MAX), CHARS (label, PART label, LABEL_MAX, PRINTABLE, false),
       ENUM (snapshot, 0, SNAPSHOT_TAKE_POSITION))
#undef WIRE
#undef PART
#define WIRE Txcoord__ExecReply
#define PART exec_reply.
SHAPE (s_exec_reply, exec_reply, BRANCH, U64 (origin), U32 (seq), U64 (incarnation), I32 (code), ERROR,
       VOTE (vote), EPOCH, BOOL (marked), U64 (lock), FLAG (has_result, RESULT), BODY (BODY_MAX), U64 (era))
#undef WIRE
#undef PART
#define WIRE Txcoord__BranchRollback
SHAPE (s_branch_rollback, branch_rollback, BRANCH)
#undef WIRE
#define WIRE Txcoord__BranchCommit
#define PART branch_commit.
SHAPE (s_branch_commit, branch_commit, BRANCH, FLAG (first, FIRST), U32 (count))
#undef WIRE
#undef PART
#define WIRE Txcoord__BranchEnded
#define PART branch_ended.
SHAPE (s_branch_ended, branch_ended, BRANCH, EPOCH, I32 (code), ERROR, FLAG (unmarked, UNMARKED))
#undef WIRE
#undef PART

#define WIRE Txcoord__AgentHello
#define PART agent_hello.
SHAPE (s_agent_hello, agent_hello, NAME (agent), U64 (incarnation), U64 (journal), ENTRIES, U64 (cluster),
       EPOCH, BODY (SESSIONS_NAMED * sizeof (uint64_t)))
#undef WIRE
#undef PART
#define WIRE Txcoord__AgentWelcome
#define PART agent_welcome.
SHAPE (s_agent_welcome, agent_welcome, EPOCH, U64 (incarnation), U64 (journal), I32 (code), U64 (cluster),
       MEMBERS, ERROR, BODY (SESSIONS_NAMED * sizeof (uint64_t)))
#undef WIRE
#undef PART
#define WIRE Txcoord__SweepRequest
#define PART sweep_request.
SHAPE (s_sweep_request, sweep_request, EPOCH, RM, U64 (lock), CURSOR (cursor), BOOL (has_markers),
       BODY (MARKERS_MAX *MARKER_SIZE))
#undef WIRE
#undef PART
#define WIRE Txcoord__Sweep
#define PART sweep.
SHAPE (s_sweep, sweep, EPOCH, RM, U64 (lock), ENUM (standing, 0, STANDING_REJECTED), CURSOR (from),
       CURSOR (to), BOOL (more), BOOL (has_markers), U64 (era), ERROR, BODY (BODY_MAX))
#undef WIRE
#undef PART
#define WIRE Txcoord__Prepare
#define PART prepare.
SHAPE (s_prepare, prepare, EPOCH, BRANCH, U32 (count), FLAG (last_resource, LAST_RESOURCE), BRANCHES)
#undef WIRE
#undef PART
#define WIRE Txcoord__VoteCast
#define PART vote.
SHAPE (s_vote, vote_cast, EPOCH, BRANCH, U64 (journal), VOTE (vote), ERROR, BOOL (marked), U64 (lock),
       BALLOT (cast), BOOL (read_only))
#undef WIRE
#undef PART
#define WIRE Txcoord__Phase2
#define PART phase2.
SHAPE (s_phase2_commit, phase2, EPOCH, BRANCH, BOOL (marked), FLAG (read_only, READ_ONLY),
       FLAG (tell_client, TELL_CLIENT), FLAG (session_closed, SESSION_CLOSED), BOOL (hurry))
#define s_phase2_rollback s_phase2_commit
#undef WIRE
#undef PART
#define WIRE Txcoord__Phase2Done
#define PART phase2_done.
SHAPE (s_phase2_done, phase2_done, EPOCH, BRANCH, HEUR, VOTE (outcome), ERROR,
       FLAG (client_told, TELL_CLIENT), BOOL (marked), U64 (lock))
#undef WIRE
#undef PART
#define WIRE Txcoord__Inquiry
#define PART inquiry.
SHAPE (s_inquiry, inquiry, EPOCH, BRANCH, U64 (age_ms), U32 (timeout_ms), FLAG (read_only, READ_ONLY),
       FLAG (finished, FINISHED), FLAG (unvoted, UNVOTED), FLAG (only, ONLY), FLAG (young, YOUNG), HEUR,
       U64 (swept_slot))
#undef WIRE
#undef PART
#define WIRE Txcoord__InquiryPending
#define PART inquiry_pending.
SHAPE (s_inquiry_pending, inquiry_pending, EPOCH, BRANCH, I32 (code))
#undef WIRE
#undef PART
#define WIRE Txcoord__Ended
#define PART ended.
SHAPE (s_ended, ended, EPOCH, BRANCH, I32 (code), HEUR)
#undef WIRE
#undef PART

#define WIRE Txcoord__LockWaits
#define PART lock_waits.
SHAPE (s_lock_waits, lock_waits, EPOCH, RM, LIST (waits, LOCK_WAITS_MAX, lock_wait_t, true, sizeof (void *)))
#undef WIRE
#undef PART
#define WIRE Txcoord__Deadlock
#define PART deadlock.
SHAPE (s_deadlock, deadlock, EPOCH, BRANCH, U32 (statement), BOOL (waits),
       SUB (other, PART other, gtrid_t, true))
#undef WIRE
#undef PART

#define WIRE Txcoord__Cut
#define PART cut.
SHAPE (s_cut, cut, EPOCH, GTRID, BRANCHES, U32 (attempt), U32 (pause_ms), U64 (era), U64 (number))
#undef WIRE
#undef PART
#define WIRE Txcoord__CutReply
#define PART cut_reply.
SHAPE (s_cut_reply, cut_reply, EPOCH, GTRID, I32 (code), ERROR, U32 (attempt), U64 (number))
#undef WIRE
#undef PART

#define WIRE Txcoord__NamesChange
#define PART names_change.
SHAPE (s_names_change, names_change, U64 (session), U64 (cluster), U64 (number), U64 (low), U64 (sent_ms),
       BODY (NAME_ITEMS_MAX))
#undef WIRE
#undef PART
#define WIRE Txcoord__NamesRead
#define PART names_read.
SHAPE (s_names_read, names_read, U64 (session), U64 (cluster), U64 (number), U64 (sent_ms), U64 (after),
       ENUM (what, READ_NODE, READ_LOCK), BOOL (keep), BOOL (again),
       CHARS (name, PART name, NODE_NAME_MAX, ENDPOINT, false))
#undef WIRE
#undef PART
#define WIRE Txcoord__NamesReply
#define PART names_reply.
SHAPE (s_names_reply, names_reply, EPOCH, U64 (session), U64 (number), I32 (code), U64 (position),
       U64 (sent_ms), U32 (lease_ms), BOOL (keep), U64 (invalidated), BODY (BODY_MAX))
#undef WIRE
#undef PART
#define WIRE Txcoord__NamesRenew
#define PART names_renew.
SHAPE (s_names_renew, names_renew, EPOCH, U64 (session), U64 (cluster), U64 (sent_ms), U64 (invalidated))
#undef WIRE
#undef PART
#define WIRE Txcoord__NamesRenewed
#define PART names_renewed.
SHAPE (s_names_renewed, names_renewed, EPOCH, U64 (session), I32 (code), U64 (sent_ms), U32 (lease_ms),
       U64 (invalidated), BOOL (drop_all), BODY (BODY_MAX))
#undef WIRE
#undef PART

/* Between the members of a transaction. */
#define MEMBER EPOCH, GTRID, CHARS (rm, rm, RM_NAME_MAX, NAME, false), TOKEN, VOTE (vote), U64 (journal)
#define PART   member.
#define WIRE   Txcoord__Terminate
SHAPE (s_terminate, terminate, MEMBER, BRANCHES, U64 (number))
#undef WIRE
#define WIRE Txcoord__MemberState
SHAPE (s_member_state, member_state, MEMBER, BRANCHES, FLAG (final, FINAL), U64 (number), U64 (elected),
       U64 (attempt))
#undef WIRE
#define WIRE Txcoord__PreDecide
SHAPE (s_pre_decide, pre_decide, MEMBER, BRANCHES, U64 (number))
#undef WIRE
#define WIRE Txcoord__PreDecided
SHAPE (s_pre_decided, pre_decided, MEMBER, U64 (number), U64 (elected))
#undef WIRE
#define WIRE Txcoord__Decided
SHAPE (s_decided, decided, MEMBER, BRANCHES)
#undef WIRE
#undef PART

#define WIRE Txcoord__Admin
SHAPE (s_admin, admin, BODY (STATEMENT_MAX))
#undef WIRE
#define WIRE Txcoord__AdminReply
SHAPE (s_admin_reply, admin_reply, BODY (BODY_MAX))
#undef WIRE

#define WIRE Txcoord__NotLeader
#define PART not_leader.
SHAPE (s_not_leader, not_leader, U32 (replica), MEMBERS, U64 (journal))
#undef WIRE
#undef PART

/* Between replicas. */
#define WIRE Txcoord__Prevote
#define PART paxos.prevote.
SHAPE (s_prevote, prevote, OF_REPLICA, EPOCH, U64 (from))
#undef WIRE
#undef PART
#define WIRE Txcoord__Prevoted
#define PART paxos.prevoted.
SHAPE (s_prevoted, prevoted, OF_REPLICA, EPOCH, I32 (code), BALLOT (promised))
#undef WIRE
#undef PART
#define WIRE Txcoord__PaxosPrepare
#define PART paxos.prepare.
SHAPE (s_paxos_prepare, paxos_prepare, OF_REPLICA, EPOCH, U64 (from), BALLOT (prior))
#undef WIRE
#undef PART
#define WIRE Txcoord__Promise
#define PART paxos.promise.
SHAPE (s_promise, promise, OF_REPLICA, EPOCH, U64 (from), U64 (to), U64 (first), U64 (last), BODY (BODY_MAX))
#undef WIRE
#undef PART
#define WIRE Txcoord__Accept
SHAPE (s_accept, accept, OF_REPLICA, EPOCH, BODY (BODY_MAX))
#undef WIRE
#define WIRE Txcoord__Accepted
#define PART paxos.accepted.
SHAPE (s_accepted, accepted, OF_REPLICA, EPOCH, U64 (from), U64 (to))
#undef WIRE
#undef PART
#define WIRE Txcoord__Reject
SHAPE (s_reject, reject, OF_REPLICA, EPOCH)
#undef WIRE
#define WIRE Txcoord__Heartbeat
#define PART paxos.heartbeat.
SHAPE (s_heartbeat, heartbeat, OF_REPLICA, EPOCH, U64 (number), U64 (sent_ms))
#undef WIRE
#undef PART
#define WIRE Txcoord__Grant
#define PART paxos.heartbeat.
SHAPE (s_grant, grant, OF_REPLICA, EPOCH, U64 (number), U64 (sent_ms), BOOL (space_low))
#undef WIRE
#undef PART
#define WIRE Txcoord__Fetch
#define PART paxos.fetch.
SHAPE (s_fetch, fetch, OF_REPLICA, U64 (from))
#undef WIRE
#undef PART
#define WIRE Txcoord__Chosen
SHAPE (s_chosen, chosen, OF_REPLICA, BODY (BODY_MAX))
#undef WIRE
#define WIRE Txcoord__SnapshotFetch
#define PART paxos.snapshot.
SHAPE (s_snapshot_fetch, snapshot_fetch, OF_REPLICA, U64 (slot), U64 (offset))
#undef WIRE
#undef PART
#define WIRE Txcoord__Snapshot
#define PART paxos.snapshot.
SHAPE (s_snapshot, snapshot, OF_REPLICA, U64 (slot), U64 (offset), U64 (size), U64 (digest), BODY (BODY_MAX))
#undef WIRE
#undef PART
#define WIRE Txcoord__Transfer
SHAPE (s_transfer, transfer, OF_REPLICA, EPOCH)
#undef WIRE
#define WIRE Txcoord__Join
#define PART paxos.join.
SHAPE (s_join, join, OF_REPLICA, U64 (durable), MEMBERS)
#undef WIRE
#undef PART
#define PART
#undef CORE

_Static_assert((MARKERS_MAX + 2 * SWEEP_MAX) * MARKER_SIZE < PEER_FRAME_MAX,
               "a daemon accepts every list of markers");

static const shape_t *const s_messages[] = {
    [MSG_SESSION_OPEN] = &s_session_open,
    [MSG_SESSION_OPENED] = &s_session_opened,
    [MSG_SESSION_KEEPALIVE] = &s_session_keepalive,
    [MSG_SESSION_ALIVE] = &s_session_alive,
    [MSG_SESSION_CLOSE] = &s_session_close,
    [MSG_DIRECTORY] = &s_directory,
    [MSG_DIRECTORY_REPLY] = &s_directory_reply,
    [MSG_COMMIT] = &s_commit,
    [MSG_ROLLBACK] = &s_rollback,
    [MSG_OUTCOME_QUERY] = &s_outcome_query,
    [MSG_OUTCOME] = &s_outcome,
    [MSG_EXEC] = &s_exec,
    [MSG_EXEC_REPLY] = &s_exec_reply,
    [MSG_BRANCH_ROLLBACK] = &s_branch_rollback,
    [MSG_BRANCH_COMMIT] = &s_branch_commit,
    [MSG_BRANCH_ENDED] = &s_branch_ended,
    [MSG_AGENT_HELLO] = &s_agent_hello,
    [MSG_AGENT_WELCOME] = &s_agent_welcome,
    [MSG_PREPARE] = &s_prepare,
    [MSG_VOTE] = &s_vote,
    [MSG_PHASE2_COMMIT] = &s_phase2_commit,
    [MSG_PHASE2_ROLLBACK] = &s_phase2_rollback,
    [MSG_PHASE2_DONE] = &s_phase2_done,
    [MSG_INQUIRY] = &s_inquiry,
    [MSG_INQUIRY_PENDING] = &s_inquiry_pending,
    [MSG_ENDED] = &s_ended,
    [MSG_ADMIN] = &s_admin,
    [MSG_ADMIN_REPLY] = &s_admin_reply,
    [MSG_NOT_LEADER] = &s_not_leader,
    [MSG_PAXOS_PREVOTE] = &s_prevote,
    [MSG_PAXOS_PREVOTED] = &s_prevoted,
    [MSG_PAXOS_PREPARE] = &s_paxos_prepare,
    [MSG_PAXOS_PROMISE] = &s_promise,
    [MSG_PAXOS_ACCEPT] = &s_accept,
    [MSG_PAXOS_ACCEPTED] = &s_accepted,
    [MSG_PAXOS_REJECT] = &s_reject,
    [MSG_PAXOS_HEARTBEAT] = &s_heartbeat,
    [MSG_PAXOS_GRANT] = &s_grant,
    [MSG_PAXOS_FETCH] = &s_fetch,
    [MSG_PAXOS_CHOSEN] = &s_chosen,
    [MSG_PAXOS_SNAPSHOT_FETCH] = &s_snapshot_fetch,
    [MSG_PAXOS_SNAPSHOT] = &s_snapshot,
    [MSG_PAXOS_TRANSFER] = &s_transfer,
    [MSG_PAXOS_JOIN] = &s_join,
    [MSG_OWNER_DONE] = &s_phase2_done,
    [MSG_SWEEP_REQUEST] = &s_sweep_request,
    [MSG_TERMINATE] = &s_terminate,
    [MSG_MEMBER_STATE] = &s_member_state,
    [MSG_PRE_DECIDE] = &s_pre_decide,
    [MSG_PRE_DECIDED] = &s_pre_decided,
    [MSG_DECIDED] = &s_decided,
    [MSG_LOCK_WAITS] = &s_lock_waits,
    [MSG_DEADLOCK] = &s_deadlock,
    [MSG_DECISION] = &s_outcome,
    [MSG_NAMES_CHANGE] = &s_names_change,
    [MSG_NAMES_READ] = &s_names_read,
    [MSG_NAMES_REPLY] = &s_names_reply,
    [MSG_NAMES_RENEW] = &s_names_renew,
    [MSG_NAMES_RENEWED] = &s_names_renewed,
    [MSG_SWEEP] = &s_sweep,
    [MSG_ROLLBACK_NOTICE] = &s_rollback_notice,
    [MSG_CUT_OPEN] = &s_cut,
    [MSG_CUT_READY] = &s_cut_reply,
    [MSG_CUT_CLOSE] = &s_cut,
    [MSG_CUT_CLOSED] = &s_cut_reply,
};
_Static_assert(sizeof s_messages / sizeof *s_messages == MSG_TYPES, "every message of the map has its shape");

const shape_t *shape_of_message (unsigned type)
{
    return type < MSG_TYPES ? s_messages[type] : NULL;
}

/* --- files ------------------------------------------------------------------- */

/* The types of records share their memory in rec_t, so each type has a shape of its own. */
#undef PART
#define WIRE Txcoord__Record
#define CORE rec_t
/* clang-format off */
#define HEAD            {.kind = FIELD_ENUM, .wire = OFFSET (WIRE, type, sizeof (int)),                       \
                         .core = OFFSET (CORE, type, 1), .min = 1, .max = REC_TYPES - 1},                     \
                        EPOCH, {FIELD (U64, time_ms, time_ms, 8)}, {FIELD (U64, clock, clock, 8)}
#define SESSION(needed) {FIELD (U64, session, session, 8), .required = (needed)}
#define OWN(name, most, type)                                                                                 \
                        {.kind = FIELD_LIST, .wire = OFFSET (WIRE, n_##name, sizeof (size_t)),                \
                         .core = OFFSET (CORE, name, sizeof (type[most])),                                    \
                         .count = OFFSET (CORE, n_##name, 4), .max = (most), .shape = &s_##type}
#define OWN_BRANCHES    OWN (branches, BRANCHES_MAX, branch_ref_t)
#define ITEMS           {.kind = FIELD_BYTES, .wire = OFFSET (WIRE, items, BYTES),                            \
                         .core = OFFSET (CORE, items, NAME_ITEMS_MAX), .count = OFFSET (CORE, n_items, 4),    \
                         .max = NAME_ITEMS_MAX},                                                              \
                        {FIELD (U32, quota, quota, 4)}, {FIELD (U32, max_names, max_names, 4)}
/* clang-format on */
SHAPE (s_rec_empty, record, HEAD)
SHAPE (s_rec_commit, record, HEAD, GTRID, OWN_BRANCHES, ITEMS)
SHAPE (s_rec_branch, record, HEAD, BRANCH, OWN_BRANCHES)
SHAPE (s_rec_lapse, record, HEAD, SESSION (true))
#define PART format.
SHAPE (s_rec_format, record, HEAD, ID (cluster))
#undef PART
#define PART disk.
SHAPE (s_rec_disk, record, HEAD, U64 (number), U32 (replica), OWN (members, REPLICAS_MAX, member_t))
#undef PART
#define PART session_open.
SHAPE (s_rec_session_open, record, HEAD, SESSION (false), U64 (nonce), U64 (owner))
#undef PART
#define PART session_close.
SHAPE (s_rec_session_close, record, HEAD, SESSION (true), U64 (slot))
#undef PART
#define PART mark.
SHAPE (s_rec_mark, record, HEAD, SESSION (true), U64 (low), U64 (known), BOOL (unsure))
#undef PART
#define PART abort.
SHAPE (s_rec_abort, record, HEAD, GTRID, BOOL (several), OWN_BRANCHES)
#undef PART
#define PART end.
SHAPE (s_rec_end, record, HEAD, GTRID, U32 (marked), U64 (slot))
#undef PART
#define PART heuristic.
SHAPE (s_rec_heuristic, record, HEAD, BRANCH, HEUR, BOOL (unseen), U32 (marked), TEXT (text, TEXT_MAX))
#undef PART
#define PART member.
SHAPE (s_rec_member, record, HEAD, GTRID, ID (number), VOTE (vote), OWN_BRANCHES)
#undef PART
#define PART age.
SHAPE (s_rec_age, record, HEAD, U64 (max_history))
#undef PART
#define PART swept.
SHAPE (s_rec_swept, record, HEAD, RM, U64 (slot))
#undef PART
#define PART agent.
SHAPE (s_rec_agent, record, HEAD, RM, NO_NAME (name), U64 (database), U64 (slot))
#undef PART
#define PART names.
SHAPE (s_rec_names, record, HEAD, SESSION (false), U64 (number), U64 (low), U32 (lease_ms), ITEMS)
#undef PART
#undef WIRE
#undef CORE

static const shape_t *const s_records[REC_TYPES] = {
    [REC_FORMAT] = &s_rec_format,
    [REC_BARRIER] = &s_rec_empty,
    [REC_SESSION_OPEN] = &s_rec_session_open,
    [REC_SESSION_CLOSE] = &s_rec_session_close,
    [REC_COMMIT] = &s_rec_commit,
    [REC_ABORT] = &s_rec_abort,
    [REC_END] = &s_rec_end,
    [REC_MARK] = &s_rec_mark,
    [REC_HEURISTIC] = &s_rec_heuristic,
    [REC_SWEPT] = &s_rec_swept,
    [REC_MEMBERS] = &s_rec_disk,
    [REC_NOOP] = &s_rec_empty,
    [REC_VOTE] = &s_rec_branch,
    [REC_ELECTED] = &s_rec_member,
    [REC_PRE_DECIDED] = &s_rec_member,
    [REC_INTENT] = &s_rec_branch,
    [REC_AGE] = &s_rec_age,
    [REC_LOSS] = &s_rec_empty,
    [REC_AGENT] = &s_rec_agent,
    [REC_NAMES] = &s_rec_names,
    [REC_LAPSE] = &s_rec_lapse,
};

const shape_t *shape_of_record (unsigned type)
{
    return type < REC_TYPES ? s_records[type] : NULL;
}

/* The kinds of entries share their memory in jrec_t, so each kind has a shape of its own. */
#define WIRE Txcoord__JournalEntry
#define CORE jrec_t
#define KIND                                                                                                 \
    {                                                                                                        \
        .kind = FIELD_ENUM, .wire = OFFSET (WIRE, kind, sizeof (int)), .core = OFFSET (CORE, kind, 1),       \
        .min = 1, .max = JOURNAL_KINDS - 1                                                                   \
    }
SHAPE (s_journal_end, journal_entry, KIND, BRANCH)
#define PART birth.
SHAPE (s_journal_birth, journal_entry, KIND, U32 (number), U64 (answers))
#undef PART
#define PART member.
SHAPE (s_journal_member, journal_entry, KIND, BRANCH, U64 (answers), BALLOT (epoch), U64 (elected),
       U64 (attempt), VOTE (vote), VOTE (final), BOOL (read_only), BOOL (refused),
       LIST (branches, BRANCHES_MAX, branch_ref_t, false, sizeof (branch_ref_t[BRANCHES_MAX])))
#undef PART
#define PART heuristic.
SHAPE (s_journal_heuristic, journal_entry, KIND, BRANCH, BOOL (commit), HEUR)
#undef PART
#undef WIRE
#undef CORE

static const shape_t *const s_journal[] = {
    [JOURNAL_BIRTH] = &s_journal_birth,       [JOURNAL_MEMBER] = &s_journal_member,
    [JOURNAL_MEMBER_END] = &s_journal_end,    [JOURNAL_HEURISTIC] = &s_journal_heuristic,
    [JOURNAL_HEURISTIC_END] = &s_journal_end,
};
_Static_assert(sizeof s_journal / sizeof *s_journal == JOURNAL_KINDS, "every kind of entry has its shape");

const shape_t *shape_of_journal (unsigned kind)
{
    return kind < JOURNAL_KINDS ? s_journal[kind] : NULL;
}
