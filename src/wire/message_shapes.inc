/* SPDX-License-Identifier: Apache-2.0 */
/* Generated from src/wire/txcoord.proto by src/wire/generate.  Do not edit. */
/* clang-format off */

#define WIRE Txcoord__Epoch
#define CORE epoch_t
SHAPE (s_epoch_t, epoch,
       {SHAPE_U64 (round, round), .required = true},
       {SHAPE_U32 (replica, replica), .required = true})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Member
#define CORE member_t
SHAPE (s_member_t, member,
       {SHAPE_U32 (id, id), .required = true},
       {SHAPE_U64 (disk, disk)},
       {SHAPE_TEXT (endpoint, endpoint, ENDPOINT_MAX, ENDPOINT)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Cursor
#define CORE cursor_t
SHAPE (s_cursor_t, cursor,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_U64 (slot, slot)},
       {SHAPE_BOOL (gap, gap)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__ProofKey
#define CORE proof_key_t
SHAPE (s_proof_key_t, proof_key,
       {SHAPE_U64 (high, high)},
       {SHAPE_U64 (low, low)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__RmEntry
#define CORE rm_entry_t
SHAPE (s_rm_entry_t, rm_entry,
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_I32 (code, code)},
       {SHAPE_U64 (incarnation, incarnation)},
       {SHAPE_U64 (lock, lock)},
       {SHAPE_TEXT (agent, agent, AGENT_NAME_MAX, NAME)},
       {SHAPE_TEXT (endpoint, endpoint, ENDPOINT_MAX, ENDPOINT)},
       {SHAPE_BOOL (up, up)},
       {SHAPE_BOOL (last_resource, last_resource)},
       {SHAPE_TEXT (last_error, last_error, TEXT_MAX, TEXT)},
       {SHAPE_U64 (last_error_ms, last_error_ms)},
       {SHAPE_U64 (database, database)},
       {SHAPE_BOOL (markers, markers)},
       {SHAPE_BOOL (ends_sessions, ends_sessions)},
       {SHAPE_U32 (foreign, foreign)},
       {SHAPE_BOOL (no_snapshots, no_snapshots)},
       {SHAPE_TEXT (schema, schema, SCHEMA_MAX, TEXT)},
       {SHAPE_BOOL (is_mariadb, is_mariadb)},
       {SHAPE_SUB (cursor, cursor, cursor_t)},
       {SHAPE_SUB (secret, secret, proof_key_t)},
       {SHAPE_BOOL (needs_prepare, needs_prepare)},
       {SHAPE_U64 (left, left)},
       {SHAPE_U64 (age_ms, age_ms)},
       {SHAPE_BOOL (is_replicated, is_replicated)},
       {SHAPE_TEXT (left_out, left_out, STANDBY_NAME_MAX, PRINTABLE)},
       {SHAPE_U32 (schema_version, schema_version)},
       {SHAPE_BOOL (has_cursor, has_cursor)},
       {SHAPE_U32 (statement_size, statement_size)},
       {SHAPE_BOOL (commits_alone, commits_alone)},
       {SHAPE_TEXT (lagging, lagging, STANDBY_NAME_MAX, PRINTABLE)},
       {SHAPE_BOOL (is_held, is_held)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Gtrid
#define CORE gtrid_t
SHAPE (s_gtrid_t, gtrid,
       {SHAPE_U64 (cluster, cluster), .required = true},
       {SHAPE_U64 (session, session), .required = true},
       {SHAPE_U64 (n, n), .required = true},
       {SHAPE_ENUM (mode, mode, 112, 113)},
       {SHAPE_BOOL (recorded, recorded)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__BranchRef
#define CORE branch_ref_t
SHAPE (s_branch_ref_t, branch_ref,
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_U64 (token, token)},
       {SHAPE_SUB (vote_epoch, vote_epoch, epoch_t)},
       {SHAPE_ENUM (vote, vote, 0, 4)},
       {SHAPE_U32 (count, count)},
       {SHAPE_U64 (lock, lock)},
       {SHAPE_BOOL (marked, marked)},
       {SHAPE_BOOL (with_library, with_library)},
       {SHAPE_BOOL (read_only, read_only)},
       {SHAPE_U64 (voucher, voucher)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Error
#define CORE errinfo_t
SHAPE (s_errinfo_t, error,
       {SHAPE_I32 (code, code)},
       {SHAPE_I32 (native, native)},
       {SHAPE_TEXT (sqlstate, sqlstate, SQLSTATE_MAX, SQLSTATE)},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME)},
       {SHAPE_TEXT (text, text, TEXT_MAX, TEXT)},
       {SHAPE_U32 (statement, statement)},
       {SHAPE_TEXT (constraint, constraint, CONSTRAINT_MAX, TEXT)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Turn
#define CORE turn_t
SHAPE (s_turn_t, turn,
       {SHAPE_U64 (reservation, reservation)},
       {SHAPE_U64 (number, number)},
       {SHAPE_U64 (commits, commits)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__LockParty
#define CORE lock_party_t
SHAPE (s_lock_party_t, lock_party,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_U64 (token, token)},
       {SHAPE_U32 (statement, statement)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__LockWait
#define CORE lock_wait_t
SHAPE (s_lock_wait_t, lock_wait,
       {SHAPE_SUB (waiter, waiter, lock_party_t), .required = true},
       {SHAPE_SUB (blocker, blocker, lock_party_t), .required = true},
       {SHAPE_BOOL (is_paused, is_paused)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__SessionOpen
#define CORE msg_t
SHAPE (s_session_open, session_open,
       {SHAPE_U64 (nonce, session_open.nonce)},
       {SHAPE_U64 (key, session_open.key)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__SessionOpened
#define CORE msg_t
SHAPE (s_session_opened, session_opened,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_I32 (code, session_opened.code)},
       {SHAPE_U64 (session, session_opened.session)},
       {SHAPE_U64 (cluster, session_opened.cluster)},
       {SHAPE_U64 (nonce, session_opened.nonce)},
       {SHAPE_U32 (lease_ms, session_opened.lease_ms)},
       {SHAPE_BORROWED_LIST (members, session_opened.members, session_opened.n_members, REPLICAS_MAX, member_t)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__SessionKeepalive
#define CORE msg_t
SHAPE (s_session_keepalive, session_keepalive,
       {SHAPE_U64 (session, session_keepalive.session)},
       {SHAPE_U64 (cluster, session_keepalive.cluster)},
       {SHAPE_U64 (low, session_keepalive.low)},
       {SHAPE_U64 (probe, session_keepalive.probe)},
       {SHAPE_TEXT (client, session_keepalive.client, CLIENT_NAME_MAX, PRINTABLE)},
       {SHAPE_U64 (next, session_keepalive.next)},
       {SHAPE_BODY (WINDOW/8)},
       {SHAPE_U64 (agent_keys, session_keepalive.agent_keys)},
       {SHAPE_U64 (sent_ms, session_keepalive.sent_ms)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__SessionAlive
#define CORE msg_t
SHAPE (s_session_alive, session_alive,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_I32 (code, session_alive.code)},
       {SHAPE_U64 (session, session_alive.session)},
       {SHAPE_U64 (cluster, session_alive.cluster)},
       {SHAPE_U64 (low, session_alive.low)},
       {SHAPE_U32 (lease_ms, session_alive.lease_ms)},
       {SHAPE_BORROWED_LIST (members, session_alive.members, session_alive.n_members, REPLICAS_MAX, member_t)},
       {SHAPE_U64 (directory, session_alive.directory)},
       {SHAPE_U64 (probe, session_alive.probe)},
       {SHAPE_U64 (agent_keys, session_alive.agent_keys)},
       {SHAPE_U64 (sent_ms, session_alive.sent_ms)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__SessionClose
#define CORE msg_t
SHAPE (s_session_close, session_close,
       {SHAPE_U64 (session, session_close.session)},
       {SHAPE_U64 (cluster, session_close.cluster)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Directory
#define CORE msg_t
SHAPE (s_directory, directory,
       {SHAPE_U64 (session, directory.session)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__DirectoryReply
#define CORE msg_t
SHAPE (s_directory_reply, directory_reply,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_BORROWED_LIST (entries, directory_reply.entries, directory_reply.n_entries, DIRECTORY_MAX, rm_entry_t)},
       {SHAPE_U64 (version, directory_reply.version)},
       {SHAPE_U64 (session, directory_reply.session)},
       {SHAPE_BODY (DIRECTORY_MAX*16)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Commit
#define CORE msg_t
SHAPE (s_commit, commit,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_U64 (low, commit.low)},
       {SHAPE_U32 (timeout_ms, commit.timeout_ms)},
       {SHAPE_FLAG (DECISION_LOGGED, commit.decision_logged)},
       {SHAPE_FLAG (TELL_CLIENT, commit.tell_client)},
       {SHAPE_BORROWED_LIST (branches, commit.branches, commit.n_branches, BRANCHES_MAX, branch_ref_t)},
       {SHAPE_TEXT (label, commit.label, LABEL_MAX, PRINTABLE)},
       {SHAPE_BODY (KV_ITEMS_MAX)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Rollback
#define CORE msg_t
SHAPE (s_rollback, rollback,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_BORROWED_LIST (branches, rollback.branches, rollback.n_branches, BRANCHES_MAX, branch_ref_t)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__OutcomeQuery
#define CORE msg_t
SHAPE (s_outcome_query, outcome_query,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_U64 (query, outcome_query.query)},
       {SHAPE_BOOL (multi_branch, outcome_query.multi_branch)},
       {SHAPE_BOOL (settles, outcome_query.settles)},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME)},
       {SHAPE_U64 (token, token)},
       {SHAPE_U64 (key, outcome_query.key)},
       {SHAPE_U64 (principal, outcome_query.principal)},
       {SHAPE_BOOL (of_call, outcome_query.of_call)},
       {SHAPE_BORROWED_LIST (branches, outcome_query.branches, outcome_query.n_branches, BRANCHES_MAX, branch_ref_t)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Outcome
#define CORE msg_t
SHAPE (s_outcome, outcome,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_I32 (code, outcome.code)},
       {SHAPE_LOAN (error, error, errinfo_t)},
       {SHAPE_U64 (low, outcome.low)},
       {SHAPE_U64 (query, outcome.query)},
       {SHAPE_BOOL (hurry, outcome.hurry)},
       {SHAPE_U64 (presumed_set, outcome.presumed_set)},
       {SHAPE_BOOL (has_times, outcome.has_times)},
       {SHAPE_U32 (prepare_ms, outcome.prepare_ms)},
       {SHAPE_U64 (last_voter, outcome.last_voter)},
       {SHAPE_U32 (commit_ms, outcome.commit_ms)},
       {SHAPE_BOOL (has_call_code, outcome.has_call_code)},
       {SHAPE_I32 (call_code, outcome.call_code)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Exec
#define CORE msg_t
SHAPE (s_exec, exec,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_U64 (token, token)},
       {SHAPE_U64 (low, exec.low)},
       {SHAPE_U32 (timeout_ms, exec.timeout_ms)},
       {SHAPE_FLAG (LAST, exec.last)},
       {SHAPE_BODY (STATEMENT_MAX)},
       {SHAPE_U64 (incarnation, exec.incarnation)},
       {SHAPE_U32 (seq, exec.seq)},
       {SHAPE_U32 (acked, exec.acked)},
       {SHAPE_ENUM (isolation, exec.isolation, 0, 3)},
       {SHAPE_TEXT (label, exec.label, LABEL_MAX, PRINTABLE)},
       {SHAPE_ENUM (snapshot, exec.snapshot, 0, 3)},
       {SHAPE_U32 (held_ms, exec.held_ms)},
       {SHAPE_U32 (databases, exec.databases)},
       {SHAPE_BOOL (pauses_results, exec.pauses_results)},
       {SHAPE_BOOL (read_only, exec.read_only)},
       {SHAPE_U32 (depth, exec.depth)},
       {SHAPE_BOOL (keeps_order, exec.keeps_order)},
       {SHAPE_BOOL (is_reminder, exec.is_reminder)},
       {SHAPE_SUB (turn, exec.turn, turn_t)},
       {SHAPE_BOOL (is_question, exec.is_question)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__ExecReply
#define CORE msg_t
SHAPE (s_exec_reply, exec_reply,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_U64 (token, token)},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_I32 (code, exec_reply.code)},
       {SHAPE_LOAN (error, error, errinfo_t)},
       {SHAPE_FLAG (RESULT, exec_reply.has_result)},
       {SHAPE_ENUM (vote, exec_reply.vote, 0, 4)},
       {SHAPE_BODY (BODY_MAX)},
       {SHAPE_U64 (incarnation, exec_reply.incarnation)},
       {SHAPE_U32 (seq, exec_reply.seq)},
       {SHAPE_U64 (lock, exec_reply.lock)},
       {SHAPE_BOOL (marked, exec_reply.marked)},
       {SHAPE_U64 (era, exec_reply.era)},
       {SHAPE_BOOL (needs_prepare, exec_reply.needs_prepare)},
       {SHAPE_U32 (waited_ms, exec_reply.waited_ms)},
       {SHAPE_U32 (reserved_ms, exec_reply.reserved_ms)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__BranchRollback
#define CORE msg_t
SHAPE (s_branch_rollback, branch_rollback,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_U64 (token, token)},
       {SHAPE_BOOL (keeps_settings, branch_rollback.keeps_settings)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__BranchCommit
#define CORE msg_t
SHAPE (s_branch_commit, branch_commit,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_U64 (token, token)},
       {SHAPE_FLAG (FIRST, branch_commit.first)},
       {SHAPE_U32 (count, branch_commit.count)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__BranchEnded
#define CORE msg_t
SHAPE (s_branch_ended, branch_ended,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_U64 (token, token)},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_I32 (code, branch_ended.code)},
       {SHAPE_LOAN (error, error, errinfo_t)},
       {SHAPE_FLAG (UNMARKED, branch_ended.unmarked)},
       {SHAPE_BOOL (has_times, branch_ended.has_times)},
       {SHAPE_U32 (prepare_ms, branch_ended.prepare_ms)},
       {SHAPE_U64 (last_voter, branch_ended.last_voter)},
       {SHAPE_U32 (commit_ms, branch_ended.commit_ms)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__AgentHello
#define CORE msg_t
SHAPE (s_agent_hello, agent_hello,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_U64 (cluster, agent_hello.cluster)},
       {SHAPE_BORROWED_LIST (entries, agent_hello.entries, agent_hello.n_entries, DIRECTORY_MAX, rm_entry_t)},
       {SHAPE_BODY (SESSIONS_NAMED*8)},
       {SHAPE_U64 (incarnation, agent_hello.incarnation)},
       {SHAPE_TEXT (agent, agent_hello.agent, AGENT_NAME_MAX, NAME), .required = true},
       {SHAPE_U32 (version, agent_hello.version)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__AgentWelcome
#define CORE msg_t
SHAPE (s_agent_welcome, agent_welcome,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_I32 (code, agent_welcome.code)},
       {SHAPE_LOAN (error, error, errinfo_t)},
       {SHAPE_U64 (cluster, agent_welcome.cluster)},
       {SHAPE_BODY (SESSIONS_NAMED*8)},
       {SHAPE_U64 (incarnation, agent_welcome.incarnation)},
       {SHAPE_BORROWED_LIST (members, agent_welcome.members, agent_welcome.n_members, REPLICAS_MAX, member_t)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Prepare
#define CORE msg_t
SHAPE (s_prepare, prepare,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_U64 (token, token)},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_FLAG (LAST_RESOURCE, prepare.last_resource)},
       {SHAPE_U32 (count, prepare.count)},
       {SHAPE_BODY (ROSTER_MAX)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__VoteCast
#define CORE msg_t
SHAPE (s_vote_cast, vote_cast,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_U64 (token, token)},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_LOAN (error, error, errinfo_t)},
       {SHAPE_ENUM (vote, vote.vote, 0, 4)},
       {SHAPE_U64 (lock, vote.lock)},
       {SHAPE_BOOL (marked, vote.marked)},
       {SHAPE_SUB (cast, vote.cast, epoch_t)},
       {SHAPE_BOOL (read_only, vote.read_only)},
       {SHAPE_BOOL (has_committed, vote.has_committed)},
       {SHAPE_BOOL (is_absent, vote.is_absent)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Phase2
#define CORE msg_t
SHAPE (s_phase2, phase2,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_U64 (token, token)},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_FLAG (READ_ONLY, phase2.read_only)},
       {SHAPE_FLAG (TELL_CLIENT, phase2.tell_client)},
       {SHAPE_FLAG (SESSION_CLOSED, phase2.session_closed)},
       {SHAPE_BOOL (marked, phase2.marked)},
       {SHAPE_BOOL (hurry, phase2.hurry)},
       {SHAPE_BOOL (is_first, phase2.is_first)},
       {SHAPE_BOOL (has_times, phase2.has_times)},
       {SHAPE_U32 (prepare_ms, phase2.prepare_ms)},
       {SHAPE_U64 (last_voter, phase2.last_voter)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Phase2Done
#define CORE msg_t
SHAPE (s_phase2_done, phase2_done,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_U64 (token, token)},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_LOAN (error, error, errinfo_t)},
       {SHAPE_FLAG (TELL_CLIENT, phase2_done.client_told)},
       {SHAPE_ENUM (heur, phase2_done.heur, 0, 4)},
       {SHAPE_U64 (lock, phase2_done.lock)},
       {SHAPE_BOOL (marked, phase2_done.marked)},
       {SHAPE_ENUM (outcome, phase2_done.outcome, 0, 4)},
       {SHAPE_BOOL (presumed, phase2_done.presumed)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Inquiry
#define CORE msg_t
SHAPE (s_inquiry, inquiry,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_U64 (token, token)},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_U32 (timeout_ms, inquiry.timeout_ms)},
       {SHAPE_FLAG (READ_ONLY, inquiry.read_only)},
       {SHAPE_FLAG (FINISHED, inquiry.finished)},
       {SHAPE_FLAG (ONLY, inquiry.only)},
       {SHAPE_FLAG (YOUNG, inquiry.young)},
       {SHAPE_ENUM (heur, inquiry.heur, 0, 4)},
       {SHAPE_U64 (age_ms, inquiry.age_ms)},
       {SHAPE_U64 (swept_slot, inquiry.swept_slot)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__InquiryPending
#define CORE msg_t
SHAPE (s_inquiry_pending, inquiry_pending,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_U64 (token, token)},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_I32 (code, inquiry_pending.code)},
       {SHAPE_BOOL (is_open, inquiry_pending.is_open)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Ended
#define CORE msg_t
SHAPE (s_ended, ended,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_U64 (token, token)},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_I32 (code, ended.code)},
       {SHAPE_ENUM (heur, ended.heur, 0, 4)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Admin
#define CORE msg_t
SHAPE (s_admin, admin,
       {SHAPE_BODY (STATEMENT_MAX)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__AdminReply
#define CORE msg_t
SHAPE (s_admin_reply, admin_reply,
       {SHAPE_BODY (BODY_MAX)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__NotLeader
#define CORE msg_t
SHAPE (s_not_leader, not_leader,
       {SHAPE_U32 (replica, not_leader.replica)},
       {SHAPE_BORROWED_LIST (members, not_leader.members, not_leader.n_members, REPLICAS_MAX, member_t)},
       {SHAPE_U32 (answerer, not_leader.answerer)},
       {SHAPE_BOOL (relays, not_leader.relays)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Prevote
#define CORE msg_t
SHAPE (s_prevote, prevote,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_U64 (cluster, paxos.cluster)},
       {SHAPE_U32 (replica, paxos.replica), .required = true},
       {SHAPE_U64 (chosen_slot, paxos.chosen_slot)},
       {SHAPE_U64 (settings, paxos.settings)},
       {SHAPE_U64 (disk, paxos.disk)},
       {SHAPE_U64 (your_disk, paxos.your_disk)},
       {SHAPE_U64 (from, paxos.prevote.from)},
       {SHAPE_U64 (run, paxos.prevote.run)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Prevoted
#define CORE msg_t
SHAPE (s_prevoted, prevoted,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_I32 (code, paxos.prevoted.code)},
       {SHAPE_U64 (cluster, paxos.cluster)},
       {SHAPE_BODY (BODY_MAX)},
       {SHAPE_U32 (replica, paxos.replica), .required = true},
       {SHAPE_U64 (chosen_slot, paxos.chosen_slot)},
       {SHAPE_U64 (settings, paxos.settings)},
       {SHAPE_U64 (disk, paxos.disk)},
       {SHAPE_U64 (your_disk, paxos.your_disk)},
       {SHAPE_SUB (promised, paxos.prevoted.promised, epoch_t)},
       {SHAPE_U64 (run, paxos.prevoted.run)},
       {SHAPE_U64 (from, paxos.prevoted.from)},
       {SHAPE_U64 (to, paxos.prevoted.to)},
       {SHAPE_U64 (last, paxos.prevoted.last)},
       {SHAPE_U64 (your_round, paxos.prevoted.your_round)},
       {SHAPE_U64 (your_slot, paxos.prevoted.your_slot)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__PaxosPrepare
#define CORE msg_t
SHAPE (s_paxos_prepare, paxos_prepare,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_U64 (cluster, paxos.cluster)},
       {SHAPE_U32 (replica, paxos.replica), .required = true},
       {SHAPE_U64 (chosen_slot, paxos.chosen_slot)},
       {SHAPE_U64 (settings, paxos.settings)},
       {SHAPE_U64 (disk, paxos.disk)},
       {SHAPE_U64 (your_disk, paxos.your_disk)},
       {SHAPE_U64 (from, paxos.prepare.from)},
       {SHAPE_SUB (prior, paxos.prepare.prior, epoch_t)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Promise
#define CORE msg_t
SHAPE (s_promise, promise,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_U64 (cluster, paxos.cluster)},
       {SHAPE_BODY (BODY_MAX)},
       {SHAPE_U32 (replica, paxos.replica), .required = true},
       {SHAPE_U64 (chosen_slot, paxos.chosen_slot)},
       {SHAPE_U64 (settings, paxos.settings)},
       {SHAPE_U64 (disk, paxos.disk)},
       {SHAPE_U64 (your_disk, paxos.your_disk)},
       {SHAPE_U64 (from, paxos.promise.from)},
       {SHAPE_U64 (to, paxos.promise.to)},
       {SHAPE_U64 (first, paxos.promise.first)},
       {SHAPE_U64 (last, paxos.promise.last)},
       {SHAPE_U64 (run, paxos.promise.run)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Accept
#define CORE msg_t
SHAPE (s_accept, accept,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_U64 (cluster, paxos.cluster)},
       {SHAPE_BODY (BODY_MAX)},
       {SHAPE_U32 (replica, paxos.replica), .required = true},
       {SHAPE_U64 (chosen_slot, paxos.chosen_slot)},
       {SHAPE_U64 (settings, paxos.settings)},
       {SHAPE_U64 (disk, paxos.disk)},
       {SHAPE_U64 (your_disk, paxos.your_disk)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Accepted
#define CORE msg_t
SHAPE (s_accepted, accepted,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_U64 (cluster, paxos.cluster)},
       {SHAPE_U32 (replica, paxos.replica), .required = true},
       {SHAPE_U64 (chosen_slot, paxos.chosen_slot)},
       {SHAPE_U64 (settings, paxos.settings)},
       {SHAPE_U64 (disk, paxos.disk)},
       {SHAPE_U64 (your_disk, paxos.your_disk)},
       {SHAPE_U64 (from, paxos.accepted.from)},
       {SHAPE_U64 (to, paxos.accepted.to)},
       {SHAPE_U64 (run, paxos.accepted.run)},
       {SHAPE_U64 (stored_slot, paxos.accepted.stored_slot)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Reject
#define CORE msg_t
SHAPE (s_reject, reject,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_U64 (cluster, paxos.cluster)},
       {SHAPE_U32 (replica, paxos.replica), .required = true},
       {SHAPE_U64 (chosen_slot, paxos.chosen_slot)},
       {SHAPE_U64 (settings, paxos.settings)},
       {SHAPE_U64 (disk, paxos.disk)},
       {SHAPE_U64 (your_disk, paxos.your_disk)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Heartbeat
#define CORE msg_t
SHAPE (s_heartbeat, heartbeat,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_U64 (cluster, paxos.cluster)},
       {SHAPE_U32 (replica, paxos.replica), .required = true},
       {SHAPE_U64 (chosen_slot, paxos.chosen_slot)},
       {SHAPE_U64 (settings, paxos.settings)},
       {SHAPE_U64 (disk, paxos.disk)},
       {SHAPE_U64 (your_disk, paxos.your_disk)},
       {SHAPE_U64 (number, paxos.heartbeat.number)},
       {SHAPE_U64 (sent_ms, paxos.heartbeat.sent_ms)},
       {SHAPE_U64 (run, paxos.heartbeat.run)},
       {SHAPE_U64 (handover_round, paxos.heartbeat.handover_round)},
       {SHAPE_U64 (stored_slot, paxos.heartbeat.stored_slot)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Grant
#define CORE msg_t
SHAPE (s_grant, grant,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_U64 (cluster, paxos.cluster)},
       {SHAPE_U32 (replica, paxos.replica), .required = true},
       {SHAPE_U64 (chosen_slot, paxos.chosen_slot)},
       {SHAPE_U64 (settings, paxos.settings)},
       {SHAPE_U64 (disk, paxos.disk)},
       {SHAPE_U64 (your_disk, paxos.your_disk)},
       {SHAPE_U64 (number, paxos.heartbeat.number)},
       {SHAPE_U64 (sent_ms, paxos.heartbeat.sent_ms)},
       {SHAPE_BOOL (space_low, paxos.heartbeat.space_low)},
       {SHAPE_U64 (run, paxos.heartbeat.run)},
       {SHAPE_U64 (handover_round, paxos.heartbeat.handover_round)},
       {SHAPE_BOOL (is_stalled, paxos.heartbeat.is_stalled)},
       {SHAPE_U32 (version, paxos.heartbeat.version)},
       {SHAPE_U64 (stored_slot, paxos.heartbeat.stored_slot)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Fetch
#define CORE msg_t
SHAPE (s_fetch, fetch,
       {SHAPE_U64 (cluster, paxos.cluster)},
       {SHAPE_U32 (replica, paxos.replica), .required = true},
       {SHAPE_U64 (chosen_slot, paxos.chosen_slot)},
       {SHAPE_U64 (settings, paxos.settings)},
       {SHAPE_U64 (disk, paxos.disk)},
       {SHAPE_U64 (your_disk, paxos.your_disk)},
       {SHAPE_U64 (from, paxos.fetch.from)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Chosen
#define CORE msg_t
SHAPE (s_chosen, chosen,
       {SHAPE_U64 (cluster, paxos.cluster)},
       {SHAPE_BODY (BODY_MAX)},
       {SHAPE_U32 (replica, paxos.replica), .required = true},
       {SHAPE_U64 (chosen_slot, paxos.chosen_slot)},
       {SHAPE_U64 (settings, paxos.settings)},
       {SHAPE_U64 (disk, paxos.disk)},
       {SHAPE_U64 (your_disk, paxos.your_disk)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__CheckpointFetch
#define CORE msg_t
SHAPE (s_checkpoint_fetch, checkpoint_fetch,
       {SHAPE_U64 (cluster, paxos.cluster)},
       {SHAPE_U32 (replica, paxos.replica), .required = true},
       {SHAPE_U64 (slot, paxos.checkpoint.slot)},
       {SHAPE_U64 (chosen_slot, paxos.chosen_slot)},
       {SHAPE_U64 (settings, paxos.settings)},
       {SHAPE_U64 (disk, paxos.disk)},
       {SHAPE_U64 (your_disk, paxos.your_disk)},
       {SHAPE_U64 (offset, paxos.checkpoint.offset)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Checkpoint
#define CORE msg_t
SHAPE (s_checkpoint, checkpoint,
       {SHAPE_U64 (cluster, paxos.cluster)},
       {SHAPE_BODY (BODY_MAX)},
       {SHAPE_U32 (replica, paxos.replica), .required = true},
       {SHAPE_U64 (slot, paxos.checkpoint.slot)},
       {SHAPE_U64 (chosen_slot, paxos.chosen_slot)},
       {SHAPE_U64 (settings, paxos.settings)},
       {SHAPE_U64 (disk, paxos.disk)},
       {SHAPE_U64 (your_disk, paxos.your_disk)},
       {SHAPE_U64 (offset, paxos.checkpoint.offset)},
       {SHAPE_U64 (size, paxos.checkpoint.size)},
       {SHAPE_U64 (digest, paxos.checkpoint.digest)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Transfer
#define CORE msg_t
SHAPE (s_transfer, transfer,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_U64 (cluster, paxos.cluster)},
       {SHAPE_U32 (replica, paxos.replica), .required = true},
       {SHAPE_U64 (chosen_slot, paxos.chosen_slot)},
       {SHAPE_U64 (settings, paxos.settings)},
       {SHAPE_U64 (disk, paxos.disk)},
       {SHAPE_U64 (your_disk, paxos.your_disk)},
       {SHAPE_U32 (reason, paxos.transfer.reason)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Join
#define CORE msg_t
SHAPE (s_join, join,
       {SHAPE_U64 (cluster, paxos.cluster)},
       {SHAPE_U32 (replica, paxos.replica), .required = true},
       {SHAPE_BORROWED_LIST (members, paxos.join.members, paxos.join.n_members, REPLICAS_MAX, member_t)},
       {SHAPE_U64 (chosen_slot, paxos.chosen_slot)},
       {SHAPE_U64 (settings, paxos.settings)},
       {SHAPE_U64 (disk, paxos.disk)},
       {SHAPE_U64 (your_disk, paxos.your_disk)},
       {SHAPE_U64 (durable, paxos.join.durable)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__SweepRequest
#define CORE msg_t
SHAPE (s_sweep_request, sweep_request,
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_BODY (MARKERS_MAX*MARKER_SIZE)},
       {SHAPE_U64 (lock, sweep_request.lock)},
       {SHAPE_SUB (cursor, sweep_request.cursor, cursor_t)},
       {SHAPE_BOOL (has_markers, sweep_request.has_markers)},
       {SHAPE_U64 (outlived, sweep_request.outlived)},
       {SHAPE_BOOL (is_blocked, sweep_request.is_blocked)},
       {SHAPE_BOOL (verifies, sweep_request.verifies)},
       {SHAPE_BOOL (is_verified, sweep_request.is_verified)},
       {SHAPE_SUB (accepted, sweep_request.accepted, cursor_t)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Terminate
#define CORE msg_t
SHAPE (s_terminate, terminate,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME)},
       {SHAPE_U64 (token, token)},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_ENUM (vote, participant.vote, 0, 4)},
       {SHAPE_BORROWED_LIST (branches, participant.branches, participant.n_branches, BRANCHES_MAX, branch_ref_t)},
       {SHAPE_U64 (lock, participant.lock)},
       {SHAPE_U64 (database, participant.database)},
       {SHAPE_U64 (number, participant.number)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__ParticipantState
#define CORE msg_t
SHAPE (s_participant_state, participant_state,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME)},
       {SHAPE_U64 (token, token)},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_FLAG (FINAL, participant.final)},
       {SHAPE_ENUM (vote, participant.vote, 0, 4)},
       {SHAPE_BORROWED_LIST (branches, participant.branches, participant.n_branches, BRANCHES_MAX, branch_ref_t)},
       {SHAPE_U64 (lock, participant.lock)},
       {SHAPE_U64 (number, participant.number)},
       {SHAPE_U64 (elected, participant.elected)},
       {SHAPE_U64 (attempt, participant.attempt)},
       {SHAPE_BOOL (is_refusal, participant.is_refusal)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__PreDecide
#define CORE msg_t
SHAPE (s_pre_decide, pre_decide,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME)},
       {SHAPE_U64 (token, token)},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_ENUM (vote, participant.vote, 0, 4)},
       {SHAPE_BORROWED_LIST (branches, participant.branches, participant.n_branches, BRANCHES_MAX, branch_ref_t)},
       {SHAPE_U64 (lock, participant.lock)},
       {SHAPE_U64 (database, participant.database)},
       {SHAPE_U64 (number, participant.number)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__PreDecided
#define CORE msg_t
SHAPE (s_pre_decided, pre_decided,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME)},
       {SHAPE_U64 (token, token)},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_ENUM (vote, participant.vote, 0, 4)},
       {SHAPE_U64 (lock, participant.lock)},
       {SHAPE_U64 (number, participant.number)},
       {SHAPE_U64 (elected, participant.elected)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Decided
#define CORE msg_t
SHAPE (s_decided, decided,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME)},
       {SHAPE_U64 (token, token)},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_ENUM (vote, participant.vote, 0, 4)},
       {SHAPE_BORROWED_LIST (branches, participant.branches, participant.n_branches, BRANCHES_MAX, branch_ref_t)},
       {SHAPE_U64 (lock, participant.lock)},
       {SHAPE_U64 (database, participant.database)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__LockWaits
#define CORE msg_t
SHAPE (s_lock_waits, lock_waits,
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_BORROWED_LIST (waits, lock_waits.waits, lock_waits.n_waits, LOCK_WAITS_MAX, lock_wait_t)},
       {SHAPE_BOOL (in_agent, lock_waits.in_agent)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Deadlock
#define CORE msg_t
SHAPE (s_deadlock, deadlock,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_U64 (token, token)},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_U32 (statement, deadlock.statement)},
       {SHAPE_SUB (other, deadlock.other, gtrid_t), .required = true},
       {SHAPE_BOOL (waits, deadlock.waits)},
       {SHAPE_BOOL (ends_pause, deadlock.ends_pause)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__KvChange
#define CORE msg_t
SHAPE (s_kv_change, kv_change,
       {SHAPE_U64 (session, kv_change.session)},
       {SHAPE_U64 (cluster, kv_change.cluster)},
       {SHAPE_BODY (KV_ITEMS_MAX)},
       {SHAPE_U64 (number, kv_change.number)},
       {SHAPE_U64 (sent_ms, kv_change.sent_ms)},
       {SHAPE_U64 (low, kv_change.low)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__KvRead
#define CORE msg_t
SHAPE (s_kv_read, kv_read,
       {SHAPE_U64 (session, kv_read.session)},
       {SHAPE_U64 (cluster, kv_read.cluster)},
       {SHAPE_U64 (number, kv_read.number)},
       {SHAPE_U64 (sent_ms, kv_read.sent_ms)},
       {SHAPE_ENUM (what, kv_read.what, 1, 4)},
       {SHAPE_TEXT (name, kv_read.name, KV_NAME_MAX, ENDPOINT)},
       {SHAPE_U64 (after, kv_read.after)},
       {SHAPE_BOOL (keep, kv_read.keep)},
       {SHAPE_BOOL (again, kv_read.again)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__KvReply
#define CORE msg_t
SHAPE (s_kv_reply, kv_reply,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_I32 (code, kv_reply.code)},
       {SHAPE_U64 (session, kv_reply.session)},
       {SHAPE_BODY (BODY_MAX)},
       {SHAPE_U32 (lease_ms, kv_reply.lease_ms)},
       {SHAPE_U64 (number, kv_reply.number)},
       {SHAPE_U64 (sent_ms, kv_reply.sent_ms)},
       {SHAPE_U64 (position, kv_reply.position)},
       {SHAPE_BOOL (keep, kv_reply.keep)},
       {SHAPE_U64 (invalidated, kv_reply.invalidated)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__KvRenew
#define CORE msg_t
SHAPE (s_kv_renew, kv_renew,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_U64 (session, kv_renew.session)},
       {SHAPE_U64 (cluster, kv_renew.cluster)},
       {SHAPE_U64 (sent_ms, kv_renew.sent_ms)},
       {SHAPE_U64 (invalidated, kv_renew.invalidated)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__KvRenewed
#define CORE msg_t
SHAPE (s_kv_renewed, kv_renewed,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_I32 (code, kv_renewed.code)},
       {SHAPE_U64 (session, kv_renewed.session)},
       {SHAPE_BODY (BODY_MAX)},
       {SHAPE_U32 (lease_ms, kv_renewed.lease_ms)},
       {SHAPE_U64 (sent_ms, kv_renewed.sent_ms)},
       {SHAPE_U64 (invalidated, kv_renewed.invalidated)},
       {SHAPE_BOOL (drop_all, kv_renewed.drop_all)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Sweep
#define CORE msg_t
SHAPE (s_sweep, sweep,
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_LOAN (error, error, errinfo_t)},
       {SHAPE_BODY (BODY_MAX)},
       {SHAPE_U64 (lock, sweep.lock)},
       {SHAPE_SUB (from, sweep.from, cursor_t)},
       {SHAPE_SUB (to, sweep.to, cursor_t)},
       {SHAPE_ENUM (rm_state, sweep.rm_state, 0, 5)},
       {SHAPE_BOOL (has_markers, sweep.has_markers)},
       {SHAPE_BOOL (more, sweep.more)},
       {SHAPE_U64 (era, sweep.era)},
       {SHAPE_U64 (rival, sweep.rival)},
       {SHAPE_U64 (take_over, sweep.take_over)},
       {SHAPE_BOOL (is_vacant, sweep.is_vacant)},
       {SHAPE_BOOL (has_forgotten, sweep.has_forgotten)},
       {SHAPE_BOOL (is_accepted, sweep.is_accepted)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__RollbackNotice
#define CORE msg_t
SHAPE (s_rollback_notice, rollback_notice,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_LOAN (error, error, errinfo_t)},
       {SHAPE_TEXT (label, rollback_notice.label, LABEL_MAX, PRINTABLE)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Snapshot
#define CORE msg_t
SHAPE (s_snapshot, snapshot,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_BORROWED_LIST (branches, snapshot.branches, snapshot.n_branches, SNAPSHOT_RMS_MAX, branch_ref_t)},
       {SHAPE_U32 (attempt, snapshot.attempt)},
       {SHAPE_U32 (pause_ms, snapshot.pause_ms)},
       {SHAPE_U64 (era, snapshot.era)},
       {SHAPE_U64 (number, snapshot.number)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__SnapshotReply
#define CORE msg_t
SHAPE (s_snapshot_reply, snapshot_reply,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_I32 (code, snapshot_reply.code)},
       {SHAPE_LOAN (error, error, errinfo_t)},
       {SHAPE_U32 (attempt, snapshot_reply.attempt)},
       {SHAPE_U64 (number, snapshot_reply.number)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__PrincipalQuery
#define CORE msg_t
SHAPE (s_principal_query, principal_query,
       {SHAPE_U64 (session, principal_query.session)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__PrincipalReply
#define CORE msg_t
SHAPE (s_principal_reply, principal_reply,
       {SHAPE_U64 (session, principal_reply.session)},
       {SHAPE_U64 (cluster, principal_reply.cluster)},
       {SHAPE_U64 (principal, principal_reply.principal)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__MixedReport
#define CORE msg_t
SHAPE (s_mixed_report, mixed_report,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_U64 (token, token)},
       {SHAPE_LOAN (error, error, errinfo_t)},
       {SHAPE_BOOL (is_hazard, mixed_report.is_hazard)},
       {SHAPE_U64 (voucher, mixed_report.voucher)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__AgentKeys
#define CORE msg_t
SHAPE (s_agent_keys, agent_keys,
       {SHAPE_BODY (BODY_MAX)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__JoinRequest
#define CORE msg_t
SHAPE (s_join_request, join_request,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME)},
       {SHAPE_U64 (token, token)},
       {SHAPE_U64 (part, join.part)},
       {SHAPE_U64 (seal, join.seal)},
       {SHAPE_BOOL (may_have_siblings, join.may_have_siblings)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__JoinReply
#define CORE msg_t
SHAPE (s_join_reply, join_reply,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME)},
       {SHAPE_U64 (token, token)},
       {SHAPE_I32 (code, join_reply.code)},
       {SHAPE_LOAN (error, error, errinfo_t)},
       {SHAPE_U64 (part, join_reply.part)},
       {SHAPE_U64 (proof, join_reply.proof)},
       {SHAPE_U64 (pad, join_reply.pad)},
       {SHAPE_U64 (voucher, join_reply.voucher)},
       {SHAPE_BOOL (waited_for_sibling, join_reply.waited_for_sibling)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__ReplicationQuery
#define CORE msg_t
SHAPE (s_replication_query, replication_query,
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_U64 (lock, replication_query.lock)},
       {SHAPE_U64 (number, replication_query.number)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__ReplicationReply
#define CORE msg_t
SHAPE (s_replication_reply, replication_reply,
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_I32 (code, replication_reply.code)},
       {SHAPE_U64 (lock, replication_reply.lock)},
       {SHAPE_U64 (number, replication_reply.number)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Abandoned
#define CORE msg_t
SHAPE (s_abandoned, abandoned,
       {SHAPE_SUB (epoch, epoch, epoch_t)},
       {SHAPE_BODY (SESSIONS_NAMED*8)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__OutcomeNotice
#define CORE msg_t
SHAPE (s_outcome_notice, outcome_notice,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME)},
       {SHAPE_U64 (token, token)},
       {SHAPE_I32 (code, outcome_notice.code)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__Fence
#define CORE msg_t
SHAPE (s_fence, fence,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_U64 (token, token)},
       {SHAPE_SUB (epoch, epoch, epoch_t)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__NameNotice
#define CORE msg_t
SHAPE (s_name_notice, name_notice,
       {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true},
       {SHAPE_TEXT (label, name_notice.label, LABEL_MAX, PRINTABLE)})
#undef WIRE
#undef CORE

#define WIRE Txcoord__ReservationNotice
#define CORE msg_t
SHAPE (s_reservation_notice, reservation_notice,
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true},
       {SHAPE_U64 (reservation, reservation_notice.reservation), .required = true},
       {SHAPE_BOOL (ends, reservation_notice.ends)})
#undef WIRE
#undef CORE

static const shape_t *const s_messages[MSG_TYPES] = {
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
    [MSG_VOTE] = &s_vote_cast,
    [MSG_PHASE2_COMMIT] = &s_phase2,
    [MSG_PHASE2_ROLLBACK] = &s_phase2,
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
    [MSG_PAXOS_CHECKPOINT_FETCH] = &s_checkpoint_fetch,
    [MSG_PAXOS_CHECKPOINT] = &s_checkpoint,
    [MSG_PAXOS_TRANSFER] = &s_transfer,
    [MSG_PAXOS_JOIN] = &s_join,
    [MSG_ENLISTED_DONE] = &s_phase2_done,
    [MSG_SWEEP_REQUEST] = &s_sweep_request,
    [MSG_TERMINATE] = &s_terminate,
    [MSG_PARTICIPANT_STATE] = &s_participant_state,
    [MSG_PRE_DECIDE] = &s_pre_decide,
    [MSG_PRE_DECIDED] = &s_pre_decided,
    [MSG_DECIDED] = &s_decided,
    [MSG_LOCK_WAITS] = &s_lock_waits,
    [MSG_DEADLOCK] = &s_deadlock,
    [MSG_DECISION] = &s_outcome,
    [MSG_KV_CHANGE] = &s_kv_change,
    [MSG_KV_READ] = &s_kv_read,
    [MSG_KV_REPLY] = &s_kv_reply,
    [MSG_KV_RENEW] = &s_kv_renew,
    [MSG_KV_RENEWED] = &s_kv_renewed,
    [MSG_SWEEP] = &s_sweep,
    [MSG_ROLLBACK_NOTICE] = &s_rollback_notice,
    [MSG_SNAPSHOT_OPEN] = &s_snapshot,
    [MSG_SNAPSHOT_READY] = &s_snapshot_reply,
    [MSG_SNAPSHOT_CLOSE] = &s_snapshot,
    [MSG_SNAPSHOT_CLOSED] = &s_snapshot_reply,
    [MSG_PRINCIPAL_QUERY] = &s_principal_query,
    [MSG_PRINCIPAL_REPLY] = &s_principal_reply,
    [MSG_MIXED_REPORT] = &s_mixed_report,
    [MSG_AGENT_KEYS] = &s_agent_keys,
    [MSG_JOIN] = &s_join_request,
    [MSG_JOIN_REPLY] = &s_join_reply,
    [MSG_REPLICATION_QUERY] = &s_replication_query,
    [MSG_REPLICATION_REPLY] = &s_replication_reply,
    [MSG_ABANDONED] = &s_abandoned,
    [MSG_OUTCOME_NOTICE] = &s_outcome_notice,
    [MSG_FENCE] = &s_fence,
    [MSG_FENCED] = &s_branch_ended,
    [MSG_NAME_NOTICE] = &s_name_notice,
    [MSG_ROLLBACK_COPY] = &s_rollback_notice,
    [MSG_RESERVATION_NOTICE] = &s_reservation_notice,
};
