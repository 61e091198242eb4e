# The manual pages of the library: one for each function; or one that several share, and for every other name of it a line that
# leads there.
dist_man_MANS += doc/man/txc_tx_begin.3 doc/man/txc_client_new.3 doc/man/txc_tx_commit.3 doc/man/txc_tx_enlist.3 doc/man/txc_tx_pg.3 doc/man/txc_tx_enlist_xa.3 doc/man/txc_tx_exec.3 \
	doc/man/txc_tx_export.3 doc/man/txc_client_outcome.3 doc/man/txc_param.3 doc/man/txc_result.3 doc/man/txc_tx_rollback.3 doc/man/txc_tx_savepoint.3 \
	doc/man/txc_strerror.3 doc/man/txc_tx_error.3 doc/man/txc_lock_acquire.3 doc/man/txc_entry_get.3 doc/man/txc_tx_guard.3 \
	doc/man/txc_tx_exec_at_commit.3 doc/man/txc_tx_snapshot.3 doc/man/txc_tx_step.3 doc/man/txc_run.3 doc/man/txc_tx_report.3 doc/man/txc_tx_poll.3 \
	doc/man/txc_tx_query.3 doc/man/txc_tx_begin_request.3 doc/man/txc_batcher_new.3

TXC_CLIENT_NEW_LINKS = doc/man/links/txc_client_destroy.3
TXC_TX_BEGIN_LINKS = doc/man/links/txc_tx_destroy.3 doc/man/links/txc_tx_gtrid.3 \
	doc/man/links/txc_tx_isolation.3 doc/man/links/txc_tx_set_commit_return.3 doc/man/links/txc_tx_reserve.3 \
	doc/man/links/txc_client_has_reserved.3 doc/man/links/txc_client_unreserve.3 \
	doc/man/links/txc_client_statement_size.3
TXC_TX_EXEC_LINKS = doc/man/links/txc_tx_exec_list.3
TXC_TX_QUERY_LINKS = doc/man/links/txc_tx_fetch.3 doc/man/links/txc_tx_copy_data.3 doc/man/links/txc_tx_copy_end.3
TXC_TX_AT_COMMIT_LINKS = doc/man/links/txc_tx_take_result.3
TXC_TX_SNAPSHOT_LINKS = doc/man/links/txc_tx_snapshot_rm.3 doc/man/links/txc_tx_snapshot_sql.3 \
	doc/man/links/txc_tx_snapshot_position.3
TXC_TX_ROLLBACK_LINKS = doc/man/links/txc_tx_cancel.3 doc/man/links/txc_tx_set_rollback_only.3
TXC_PARAM_LINKS = doc/man/links/txc_param_int.3 doc/man/links/txc_param_double.3 doc/man/links/txc_param_bytes.3 \
	doc/man/links/txc_param_text.3
TXC_TX_SAVEPOINT_LINKS = doc/man/links/txc_tx_rollback_to_savepoint.3 doc/man/links/txc_tx_release_savepoint.3
TXC_RESULT_LINKS = doc/man/links/txc_result_destroy.3 doc/man/links/txc_result_rows.3 doc/man/links/txc_result_column.3 \
	doc/man/links/txc_result_columns.3 doc/man/links/txc_result_affected.3 doc/man/links/txc_result_name.3 \
	doc/man/links/txc_result_type.3 doc/man/links/txc_result_kind.3 doc/man/links/txc_result_value.3 doc/man/links/txc_result_is_null.3 \
	doc/man/links/txc_result_tag.3 doc/man/links/txc_result_insert_id.3 doc/man/links/txc_result_values.3 \
	doc/man/links/txc_result_int.3 doc/man/links/txc_result_double.3 doc/man/links/txc_result_bool.3 \
	doc/man/links/txc_result_strings.3
TXC_TX_COMMIT_LINKS = doc/man/links/txc_tx_commit_within.3
TXC_TX_POLL_LINKS = doc/man/links/txc_client_fd.3 doc/man/links/txc_client_ready.3 doc/man/links/txc_client_pause_results.3 \
	doc/man/links/txc_tx_set_data.3 doc/man/links/txc_tx_data.3
TXC_TX_ENLIST_LINKS = doc/man/links/txc_tx_enlist_wrote.3 doc/man/links/txc_tx_enlist_cb.3 doc/man/links/txc_tx_enlist_failed.3 doc/man/links/txc_tx_enlist_mysql.3 \
	doc/man/links/txc_tx_enlist_pg.3 doc/man/links/txc_tx_must_discard.3 doc/man/links/txc_pg_notice.3 \
	doc/man/links/txc_tx_enlist_refuse.3
TXC_TX_REPORT_LINKS = doc/man/links/txc_run_report.3 doc/man/links/txc_tx_timings.3
TXC_TX_STEP_LINKS = doc/man/links/txc_tx_step_wait.3 doc/man/links/txc_tx_enlist_start.3 \
	doc/man/links/txc_tx_commit_start.3 doc/man/links/txc_tx_rollback_start.3 doc/man/links/txc_tx_detach_start.3 \
	doc/man/links/txc_client_two_phase_outcome.3 doc/man/links/txc_tx_connection_kind.3 doc/man/links/txc_tx_offer.3 \
	doc/man/links/txc_sql_ending_command.3 \
	doc/man/links/txc_tx_offer_end.3 doc/man/links/txc_client_settle.3 doc/man/links/txc_tx_share_outcome.3 \
	doc/man/links/txc_tx_deciding_branch.3
TXC_XOPEN_PG_LINKS = doc/man/links/txc_xopen_mysql.3
TXC_TX_ENLIST_XA_LINKS = doc/man/links/txc_xa_load.3 doc/man/links/ax_reg.3 doc/man/links/ax_unreg.3
TXC_TX_EXPORT_LINKS = doc/man/links/txc_tx_join.3 doc/man/links/txc_tx_detach.3 doc/man/links/txc_tx_reattach.3 \
	doc/man/links/txc_tx_forbid_writes.3 doc/man/links/txc_tx_drop.3 doc/man/links/txc_tx_check_savepoints.3 \
	doc/man/links/txc_client_call_outcome.3
TXC_TX_REQUEST_LINKS = doc/man/links/txc_tx_take_response.3 doc/man/links/txc_tx_respond.3 doc/man/links/txc_response_status.3
TXC_TX_PG_LINKS = doc/man/links/txc_tx_mysql.3 doc/man/links/txc_pg_pool_new.3 \
	doc/man/links/txc_mysql_pool_new.3 doc/man/links/txc_pool_destroy.3 doc/man/links/txc_pool_new.3 \
	doc/man/links/txc_tx_borrow.3 doc/man/links/txc_client_batch_counts.3
TXC_BATCHER_LINKS = doc/man/links/txc_batcher_destroy.3 doc/man/links/txc_batcher_step.3 \
	doc/man/links/txc_batcher_orders.3 doc/man/links/txc_batcher_wake_ms.3 doc/man/links/txc_batcher_counts.3
TXC_RUN_LINKS = doc/man/links/txc_retry_pause_ms.3
TXC_TX_ERROR_LINKS = doc/man/links/txc_last_error.3 doc/man/links/txc_tx_is_rollback_only.3 doc/man/links/txc_tx_has_ended.3 \
	doc/man/links/txc_tx_explain.3 doc/man/links/txc_error_is_retryable.3
TXC_STRERROR_LINKS = doc/man/links/txc_code_name.3 doc/man/links/txc_version.3
TXC_LOCK_LINKS = doc/man/links/txc_lock_release.3 doc/man/links/txc_lock_sequencer.3 doc/man/links/txc_lock_state.3 \
	doc/man/links/txc_lock_await.3 doc/man/links/txc_client_interrupt.3
TXC_ENTRY_LINKS = doc/man/links/txc_entry_put.3 doc/man/links/txc_entry_delete.3 doc/man/links/txc_entry_list.3 \
	doc/man/links/txc_entry_watch.3 doc/man/links/txc_entry_destroy.3 doc/man/links/txc_entries_destroy.3
TXC_TX_GUARD_LINKS = doc/man/links/txc_tx_check_entry.3 doc/man/links/txc_tx_put_entry.3 doc/man/links/txc_tx_delete_entry.3

MAN_LINKS = $(TXC_CLIENT_NEW_LINKS) $(TXC_TX_BEGIN_LINKS) $(TXC_TX_EXEC_LINKS) $(TXC_TX_ROLLBACK_LINKS) $(TXC_PARAM_LINKS) $(TXC_TX_SAVEPOINT_LINKS) \
	$(TXC_RESULT_LINKS) $(TXC_TX_COMMIT_LINKS) $(TXC_TX_ENLIST_LINKS) $(TXC_TX_ENLIST_XA_LINKS) $(TXC_XOPEN_PG_LINKS) $(TXC_TX_EXPORT_LINKS) $(TXC_TX_ERROR_LINKS) $(TXC_STRERROR_LINKS) \
	$(TXC_LOCK_LINKS) $(TXC_ENTRY_LINKS) $(TXC_TX_GUARD_LINKS) $(TXC_TX_AT_COMMIT_LINKS) $(TXC_TX_SNAPSHOT_LINKS) \
	$(TXC_TX_STEP_LINKS) $(TXC_TX_POLL_LINKS) $(TXC_TX_REPORT_LINKS) $(TXC_TX_QUERY_LINKS) $(TXC_TX_REQUEST_LINKS) $(TXC_RUN_LINKS) \
	$(TXC_TX_PG_LINKS) $(TXC_BATCHER_LINKS)
nodist_man_MANS += $(MAN_LINKS)
CLEANFILES += $(MAN_LINKS)

$(TXC_CLIENT_NEW_LINKS): PAGE = txc_client_new
$(TXC_TX_BEGIN_LINKS): PAGE = txc_tx_begin
$(TXC_TX_EXEC_LINKS): PAGE = txc_tx_exec
$(TXC_TX_AT_COMMIT_LINKS): PAGE = txc_tx_exec_at_commit
$(TXC_TX_SNAPSHOT_LINKS): PAGE = txc_tx_snapshot
$(TXC_TX_ROLLBACK_LINKS): PAGE = txc_tx_rollback
$(TXC_PARAM_LINKS): PAGE = txc_param
$(TXC_TX_SAVEPOINT_LINKS): PAGE = txc_tx_savepoint
$(TXC_RESULT_LINKS): PAGE = txc_result
$(TXC_TX_COMMIT_LINKS): PAGE = txc_tx_commit
$(TXC_TX_ENLIST_LINKS): PAGE = txc_tx_enlist
$(TXC_TX_STEP_LINKS): PAGE = txc_tx_step
$(TXC_TX_POLL_LINKS): PAGE = txc_tx_poll
$(TXC_TX_REPORT_LINKS): PAGE = txc_tx_report
$(TXC_TX_QUERY_LINKS): PAGE = txc_tx_query
$(TXC_TX_ENLIST_XA_LINKS): PAGE = txc_tx_enlist_xa
$(TXC_XOPEN_PG_LINKS): PAGE = txc_xopen_pg
$(TXC_TX_EXPORT_LINKS): PAGE = txc_tx_export
$(TXC_TX_REQUEST_LINKS): PAGE = txc_tx_begin_request
$(TXC_RUN_LINKS): PAGE = txc_run
$(TXC_TX_PG_LINKS): PAGE = txc_tx_pg
$(TXC_BATCHER_LINKS): PAGE = txc_batcher_new
$(TXC_TX_ERROR_LINKS): PAGE = txc_tx_error
$(TXC_STRERROR_LINKS): PAGE = txc_strerror
$(TXC_LOCK_LINKS): PAGE = txc_lock_acquire
$(TXC_ENTRY_LINKS): PAGE = txc_entry_get
$(TXC_TX_GUARD_LINKS): PAGE = txc_tx_guard

$(MAN_LINKS):
	$(AM_V_GEN)$(MKDIR_P) doc/man/links && echo '.so man3/$(PAGE).3' >$@

# The API reference, from the public headers: doc/api/html in the build directory.
EXTRA_DIST += doc/reference/doxygen.cfg doc/reference/mainpage.md doc/reference/filter.awk
.PHONY: doc
doc:
	@test -n '$(DOXYGEN)' || { echo 'make doc: doxygen is missing; install it (Debian: doxygen) and configure again' >&2; exit 1; }
	$(AM_V_at)rm -rf doc/api && $(MKDIR_P) doc/api
	$(AM_V_GEN){ cat '$(srcdir)/doc/reference/doxygen.cfg' && \
		echo 'INPUT = "$(srcdir)/doc/reference/mainpage.md" "$(srcdir)/src/include"' && \
		echo 'USE_MDFILE_AS_MAINPAGE = "$(srcdir)/doc/reference/mainpage.md"' && \
		echo 'STRIP_FROM_PATH = "$(srcdir)/src/include"' && \
		echo 'FILTER_PATTERNS = "*.h=awk -f $(srcdir)/doc/reference/filter.awk"' && \
		echo 'PROJECT_NUMBER = $(PACKAGE_VERSION)' && \
		echo 'OUTPUT_DIRECTORY = doc/api'; } | $(DOXYGEN) -

EXTRA_DIST += tests/unit/test_reference

mostlyclean-local:
	-rm -rf doc/api
