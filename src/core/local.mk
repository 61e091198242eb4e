# src/core: the protocols, pure: it includes nothing but src/base.  One folder and one library per state machine.
noinst_LTLIBRARIES += src/core/libcore.la

# what two of them need
noinst_LTLIBRARIES += src/core/protocol/libprotocol.la
protocol_sources = \
	src/core/protocol/hlc.c src/core/protocol/hlc.h src/core/protocol/kv_items.c \
	src/core/protocol/participant_row.c src/core/protocol/participant_row.h \
	src/core/protocol/roster.c src/core/protocol/roster.h \
	src/core/protocol/kv_items.h src/core/protocol/leader.c src/core/protocol/leader.h \
	src/core/protocol/markers.c src/core/protocol/markers.h src/core/protocol/message.c \
	src/core/protocol/message.h src/core/protocol/message_types.h src/core/protocol/numbers.c \
	src/core/protocol/numbers.h src/core/protocol/quorum.c src/core/protocol/quorum.h src/core/protocol/record.c \
	src/core/protocol/agent_lease.h \
	src/core/protocol/record.h src/core/protocol/retry.h src/core/protocol/transitions.c \
	src/core/protocol/transitions.h src/core/protocol/update.c src/core/protocol/update.h \
	src/core/protocol/body.h src/core/protocol/work.h
src_core_protocol_libprotocol_la_SOURCES = $(protocol_sources)

# the replicated log
noinst_LTLIBRARIES += src/core/paxos/libpaxos.la
paxos_sources = \
	src/core/paxos/acceptor.c src/core/paxos/catchup.c src/core/paxos/checkpoint.c src/core/paxos/election.c src/core/paxos/handover.c \
	src/core/paxos/learner.c src/core/paxos/members.c src/core/paxos/paxos.c src/core/paxos/paxos.h \
	src/core/paxos/private.h src/core/paxos/progress.c src/core/paxos/proposer.c src/core/paxos/roll_call.c \
	src/core/paxos/values.c src/core/paxos/values.h src/core/paxos/witnesses.c
src_core_paxos_libpaxos_la_SOURCES = $(paxos_sources)

# key-value entries, locks, watches, caches
noinst_LTLIBRARIES += src/core/kv/libkv.la
kv_sources = \
	src/core/kv/caches.c src/core/kv/checkpoint.c src/core/kv/kv.c src/core/kv/kv.h src/core/kv/locks.c \
	src/core/kv/entries.c src/core/kv/private.h src/core/kv/server.c src/core/kv/server.h \
	src/core/kv/server_private.h src/core/kv/watches.c
src_core_kv_libkv_la_SOURCES = $(kv_sources)

# sessions, transactions, recovery
noinst_LTLIBRARIES += src/core/coordinator/libcoordinator.la
coordinator_sources = \
	src/core/coordinator/context.c src/core/coordinator/context.h src/core/coordinator/dispatch.c \
	src/core/coordinator/relay.c src/core/coordinator/relay.h \
	src/core/coordinator/dispatch.h src/core/coordinator/leadership.c src/core/coordinator/leadership.h \
	src/core/coordinator/replica.c src/core/coordinator/replica.h src/core/coordinator/settings.h \
	src/core/coordinator/status.c src/core/coordinator/view.c src/core/coordinator/view.h \
	src/core/coordinator/handlers/commit.c src/core/coordinator/handlers/commit.h \
	src/core/coordinator/handlers/hello.c src/core/coordinator/handlers/hello.h \
	src/core/coordinator/handlers/inquiry.c src/core/coordinator/handlers/inquiry.h \
	src/core/coordinator/handlers/operator.c src/core/coordinator/handlers/operator.h \
	src/core/coordinator/handlers/snapshot.c src/core/coordinator/handlers/snapshot.h \
	src/core/coordinator/handlers/replicated.c src/core/coordinator/handlers/replicated.h \
	src/core/coordinator/handlers/reports.c src/core/coordinator/handlers/reports.h \
	src/core/coordinator/tables/barriers.c src/core/coordinator/tables/barriers.h \
	src/core/coordinator/tables/cluster_version.c src/core/coordinator/tables/cluster_version.h \
	src/core/coordinator/tables/key_holder.c src/core/coordinator/tables/key_holder.h \
	src/core/coordinator/tables/log_trust.c src/core/coordinator/tables/log_trust.h \
	src/core/coordinator/tables/mixed_reports.c src/core/coordinator/tables/mixed_reports.h \
	src/core/coordinator/handlers/callees.c src/core/coordinator/handlers/callees.h \
	src/core/coordinator/handlers/rollback.c src/core/coordinator/handlers/rollback.h \
	src/core/coordinator/handlers/settle.c src/core/coordinator/handlers/settle.h \
	src/core/coordinator/tables/abandoned.c src/core/coordinator/tables/abandoned.h \
	src/core/coordinator/tables/unrecorded.c src/core/coordinator/tables/unrecorded.h \
	src/core/coordinator/handlers/expected.c src/core/coordinator/handlers/expected.h \
	src/core/coordinator/handlers/sweep.c src/core/coordinator/handlers/sweep.h \
	src/core/coordinator/handlers/verdict.c src/core/coordinator/handlers/verdict.h \
	src/core/coordinator/handlers/votes.c src/core/coordinator/handlers/votes.h \
	src/core/coordinator/protocols/explain.c src/core/coordinator/protocols/explain.h \
	src/core/coordinator/protocols/heuristic.c src/core/coordinator/protocols/heuristic.h \
	src/core/coordinator/protocols/kv_records.c src/core/coordinator/protocols/kv_records.h \
	src/core/coordinator/protocols/last.c src/core/coordinator/protocols/last.h \
	src/core/coordinator/protocols/presumed_abort.c src/core/coordinator/protocols/presumed_abort.h \
	src/core/coordinator/protocols/orders.c src/core/coordinator/protocols/orders.h \
	src/core/coordinator/protocols/phase2.c src/core/coordinator/protocols/phase2.h \
	src/core/coordinator/protocols/protocol.h src/core/coordinator/protocols/replies.c \
	src/core/coordinator/protocols/replies.h src/core/coordinator/protocols/three_phase.c \
	src/core/coordinator/protocols/three_phase.h src/core/coordinator/protocols/two_phase.c \
	src/core/coordinator/protocols/two_phase.h src/core/coordinator/state/history.c \
	src/core/coordinator/state/history.h src/core/coordinator/state/internal.h \
	src/core/coordinator/state/state.c src/core/coordinator/state/state.h \
	src/core/coordinator/state/state_apply.c src/core/coordinator/state/state_checkpoint.c \
	src/core/coordinator/state/state_damage.c \
	src/core/coordinator/state/state_history.c src/core/coordinator/state/state_intent.c \
	src/core/coordinator/state/state_participant.c src/core/coordinator/tables/agents.c \
	src/core/coordinator/tables/agents.h src/core/coordinator/tables/snapshots.c src/core/coordinator/tables/snapshots.h \
	src/core/coordinator/tables/databases.c src/core/coordinator/tables/databases.h \
	src/core/coordinator/tables/deadlock.c src/core/coordinator/tables/deadlock.h \
	src/core/coordinator/tables/directory.c src/core/coordinator/tables/directory.h \
	src/core/coordinator/tables/gtx_table.c src/core/coordinator/tables/gtx_table.h \
	src/core/coordinator/tables/read_index.c src/core/coordinator/tables/read_index.h \
	src/core/coordinator/tables/sessions.c src/core/coordinator/tables/sessions.h \
	src/core/coordinator/tables/transaction.c src/core/coordinator/tables/transaction.h
src_core_coordinator_libcoordinator_la_SOURCES = $(coordinator_sources)

# the agent's machines
noinst_LTLIBRARIES += src/core/agent/libagent.la
agent_sources = \
	src/core/agent/agent.c src/core/agent/agent.h src/core/agent/context.c src/core/agent/context.h \
	src/core/agent/database/verification.c src/core/agent/database/verification.h \
	src/core/agent/database.c src/core/agent/database.h src/core/agent/db_sessions.c \
	src/core/agent/db_sessions.h \
	src/core/agent/principals.c src/core/agent/principals.h src/core/agent/registration.c \
	src/core/agent/registration.h src/core/agent/resolve.c src/core/agent/resolve.h src/core/agent/settings.h \
	src/core/agent/replication/candidates.c src/core/agent/replication/candidates.h \
	src/core/agent/replication.c src/core/agent/replication.h src/core/agent/servers.c src/core/agent/servers.h \
	src/core/agent/admission.c src/core/agent/admission.h src/core/agent/stop.c src/core/agent/stop.h \
	src/core/agent/view.h \
	src/core/agent/open/open.h src/core/agent/open/branch.h src/core/agent/open/statements.c \
	src/core/agent/open/statements.h src/core/agent/open/table.c src/core/agent/open/states.c \
	src/core/agent/open/replies.c src/core/agent/open/ending.c src/core/agent/open/checks.c \
	src/core/agent/open/exec.c src/core/agent/open/results.c src/core/agent/open/application.c \
	src/core/agent/open/leader.c src/core/agent/open/aborts.c src/core/agent/open/timers.c \
	src/core/agent/open/queries.c src/core/agent/open/reserved.c \
	src/core/agent/three_phase/participant.c src/core/agent/three_phase/participant.h \
	src/core/agent/three_phase/peers.c src/core/agent/three_phase/peers.h src/core/agent/three_phase/terminate.c \
	src/core/agent/three_phase/terminate.h src/core/agent/three_phase/three_phase.c \
	src/core/agent/three_phase/three_phase.h
src_core_agent_libagent_la_SOURCES = $(agent_sources)

# the scripts of a branch, with the parts of src/dialect that write their SQL
noinst_LTLIBRARIES += src/core/branch/libbranch.la
branch_sources = \
	src/core/branch/script.c src/core/branch/script.h src/core/branch/script_step.c src/core/branch/script_xa.c \
	src/core/branch/script_my.c src/core/branch/script_my.h src/core/branch/script_pg.c \
	src/core/branch/pg_session.c src/core/branch/pg_session.h
branch_dialect_sources = \
	src/dialect/my_sql.c src/dialect/my_sql.h src/dialect/pg_sql.c src/dialect/pg_sql.h \
	src/dialect/xa_code.c src/dialect/xa_code.h src/dialect/group_name.h
src_core_branch_libbranch_la_SOURCES = $(branch_sources) $(branch_dialect_sources)

# the application's session and its transactions
noinst_LTLIBRARIES += src/core/client/libclient.la
client_sources = \
	src/core/client/context.c src/core/client/context.h src/core/client/events.h src/core/client/parts.h \
	src/core/client/client.c src/core/client/client.h src/core/client/handlers/answers.c \
	src/core/client/handlers/answers.h src/core/client/handlers/join.c src/core/client/handlers/join.h \
	src/core/client/handlers/calls.c src/core/client/handlers/calls.h \
	src/core/client/tables/http_status.c src/core/client/tables/http_status.h \
	src/core/client/tables/savepoints.c src/core/client/tables/savepoints.h \
	src/core/client/tables/reservations.c src/core/client/tables/reservations.h \
	src/core/client/protocols/callee.c src/core/client/protocols/callee.h \
	src/core/client/tables/stopwatch.c src/core/client/tables/stopwatch.h \
	src/core/client/tables/ticket.c src/core/client/tables/ticket.h \
	src/core/client/handlers/operations.c src/core/client/handlers/operations.h \
	src/core/client/batches.c src/core/client/batches.h \
	src/core/client/protocols/lists.c src/core/client/protocols/lists.h \
	src/core/client/protocols/report.c src/core/client/protocols/report.h \
	src/core/client/batching/batcher.c src/core/client/batching/limits.h \
	src/core/client/batching/function_queue.c src/core/client/batching/function_queue.h \
	src/core/client/batching/list_queues.c src/core/client/batching/list_queues.h \
	src/core/client/batching/tuner.c src/core/client/batching/tuner.h \
	src/core/client/tables/statement_set.c src/core/client/tables/statement_set.h \
	src/core/client/protocols/mixed.c src/core/client/protocols/mixed.h \
	src/core/client/protocols/commit.c src/core/client/protocols/commit.h src/core/client/protocols/enlisted.c \
	src/core/client/protocols/enlisted.h src/core/client/protocols/exec.c src/core/client/protocols/exec.h \
	src/core/client/protocols/kv.c src/core/client/protocols/kv.h src/core/client/protocols/queries.c \
	src/core/client/protocols/queries.h src/core/client/protocols/queues.c src/core/client/protocols/queues.h \
	src/core/client/protocols/naming.c src/core/client/protocols/naming.h \
	src/core/client/protocols/sharing.c src/core/client/protocols/sharing.h \
	src/core/client/protocols/snapshot.c src/core/client/protocols/snapshot.h src/core/client/tables/cache.c \
	src/core/client/tables/cache.h src/core/client/tables/directory.c src/core/client/tables/directory.h \
	src/core/client/protocols/scripts.c src/core/client/protocols/scripts.h \
	src/core/client/protocols/offers.c src/core/client/protocols/offers.h \
	src/core/client/tables/session_cache.c src/core/client/tables/session_cache.h \
	src/core/client/tables/links.c src/core/client/tables/links.h \
	src/core/client/tables/sessions.c src/core/client/tables/sessions.h \
	src/core/client/tables/session.c src/core/client/tables/session.h src/core/client/tables/transaction.c \
	src/core/client/tables/transaction.h src/core/client/tables/tx_table.c src/core/client/tables/tx_table.h
src_core_client_libclient_la_SOURCES = $(client_sources)
src_core_client_libclient_la_LIBADD = src/core/branch/libbranch.la

# all of them, for daemons and tests
core_files = $(protocol_sources) $(paxos_sources) $(kv_sources) $(coordinator_sources) $(agent_sources) \
	$(branch_sources) $(client_sources)
src_core_libcore_la_SOURCES =
src_core_libcore_la_LIBADD = src/core/coordinator/libcoordinator.la src/core/paxos/libpaxos.la src/core/agent/libagent.la \
	src/core/kv/libkv.la src/core/client/libclient.la src/core/protocol/libprotocol.la
