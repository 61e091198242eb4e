# tests/sim: the deterministic simulator, with a copy of the core in which single rules can be switched off.
tests/sim/libcoremutants.a: $(core_files) $(src_base_libbase_la_SOURCES) \
		tests/sim/mutate.py tests/sim/mutants.txt tests/sim/mutants.mk tests/sim/mutant.h
	$(PYTHON) $(srcdir)/tests/sim/mutate.py tests/sim/mutated-core
	rm -f $@
	$(MAKE) -f $(srcdir)/tests/sim/mutants.mk $@ AR='$(AR)' COMPILE='$(CC) $(DEFS) -Itests/sim/mutated-core \
		$(AM_CPPFLAGS) -include $(srcdir)/tests/sim/mutant.h $(CPPFLAGS) $(AM_CFLAGS) $(CFLAGS)'

clean-local: clean-mutants
.PHONY: clean-mutants
clean-mutants:
	rm -rf tests/sim/mutated-core tests/sim/libcoremutants.a

SIM_SOURCES = \
	tests/sim/mutant.h tests/sim/sim.h tests/sim/sim_alone.c tests/sim/sim_alone.h tests/sim/sim_agent.c tests/sim/sim_agent.h \
	tests/sim/sim_check.c tests/sim/sim_check.h tests/sim/sim_check_branch.c tests/sim/sim_check_snapshot.c tests/sim/sim_check_end.c tests/sim/sim_check_health.c tests/sim/sim_check_participant.c \
	tests/sim/sim_abandon.c tests/sim/sim_abandon.h \
	tests/sim/sim_outdated.c tests/sim/sim_outdated.h \
	tests/sim/sim_old_disk.c tests/sim/sim_old_disk.h \
	tests/sim/sim_operator.c tests/sim/sim_operator.h tests/sim/sim_restore.c tests/sim/sim_restore.h \
	tests/sim/sim_plots.c tests/sim/sim_plots.h tests/sim/sim_reader.c tests/sim/sim_reader.h tests/sim/sim_rm_markers.c tests/sim/sim_waiver.h \
	tests/sim/sim_count.c tests/sim/sim_count.h tests/sim/sim_client.c tests/sim/sim_client.h tests/sim/sim_coordinator.c tests/sim/sim_coordinator.h \
	tests/sim/sim_calls.c tests/sim/sim_calls.h tests/sim/sim_faults.c tests/sim/sim_faults.h tests/sim/sim_forger.c tests/sim/sim_forger.h \
	tests/sim/sim_group.c tests/sim/sim_group.h tests/sim/sim_log.c tests/sim/sim_log.h tests/sim/sim_loss.c tests/sim/sim_loss.h \
	tests/sim/sim_main.c tests/sim/sim_members.c tests/sim/sim_members.h tests/sim/sim_kv.c tests/sim/sim_kv.h \
	tests/sim/sim_kv_check.c tests/sim/sim_kv_model.c tests/sim/sim_kv_model.h tests/sim/sim_net.c tests/sim/sim_net.h tests/sim/sim_enlisted.c tests/sim/sim_reflog.c tests/sim/sim_reflog.h \
	tests/sim/sim_rm.c tests/sim/sim_rm.h tests/sim/sim_rm_copy.c tests/sim/sim_rm_participants.c tests/sim/sim_rm_run.c tests/sim/sim_service.c tests/sim/sim_run.c \
	tests/sim/sim_batches.c tests/sim/sim_batches.h tests/sim/sim_lists.c tests/sim/sim_lists.h \
	tests/sim/sim_revocation.c tests/sim/sim_revocation.h tests/sim/sim_sql.c tests/sim/sim_sql.h \
	tests/sim/sim_session.c tests/sim/sim_session.h tests/sim/sim_session_my.c tests/sim/sim_session_pg.c \
	tests/sim/sim_session_xa.c tests/sim/sim_enlisted.h \
	tests/sim/sim_standby.c tests/sim/sim_standby.h tests/sim/sim_standby_faults.c tests/sim/sim_check_standby.c \
	tests/sim/sim_bad_standby.c tests/sim/sim_bad_standby.h \
	tests/sim/sim_trace.c tests/sim/sim_trace.h tests/sim/sim_truth.c tests/sim/sim_truth.h \
	tests/sim/sim_worker.c tests/sim/sim_worker.h tests/sim/sim_workload.c \
	tests/sim/sim_lasting.c tests/sim/sim_lasting.h tests/sim/sim_world.c tests/sim/sim_world.h

check_PROGRAMS += tests/sim/txsim
tests_sim_txsim_SOURCES = $(SIM_SOURCES)
tests_sim_txsim_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir) -I$(top_srcdir)/tests/sim
# libbranch adds only the objects of src/dialect, because the copy of the core has the scripts.
tests_sim_txsim_LDADD = tests/sim/libcoremutants.a src/core/branch/libbranch.la src/wire/libwire.la src/log/liblog.la \
	tests/lib/libfakedisk.la src/base/libbase.la

EXTRA_DIST += tests/sim/compare-traces tests/sim/flips tests/sim/mutants.mk tests/sim/mutants.txt
