# Unit tests of src/core: single flows through its machines, then what each machine refuses.
if HAVE_CMOCKA
core_tests = tests/unit/test_core tests/unit/test_core_session tests/unit/test_core_ticket tests/unit/test_core_votes \
	tests/unit/test_core_quorum tests/unit/test_core_past tests/unit/test_core_member \
	tests/unit/test_core_replica tests/unit/test_core_last tests/unit/test_core_group tests/unit/test_core_leader \
	tests/unit/test_core_owner tests/unit/test_core_orphan tests/unit/test_core_told tests/unit/test_core_deadlock \
	tests/unit/test_core_names tests/unit/test_core_sweep
core_tests += tests/unit/test_core_agent_open tests/unit/test_core_agent_resolve \
	tests/unit/test_core_agent_database tests/unit/test_core_agent_member
check_PROGRAMS += $(core_tests)
TESTS += $(core_tests)
check_LTLIBRARIES += tests/unit/libcoreworld.la
tests_unit_libcoreworld_la_SOURCES = tests/unit/core_world.c tests/unit/core_world.h tests/unit/test.h \
	tests/unit/core_database.c tests/unit/core_database.h
tests_unit_libcoreworld_la_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
core_ldadd = tests/unit/libcoreworld.la src/wire/libwire.la src/core/libcore.la src/base/libbase.la $(PROTOBUF_C_LIBS) $(CMOCKA_LIBS)
tests_unit_test_core_SOURCES = tests/unit/test_core.c
tests_unit_test_core_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_LDADD = $(core_ldadd)
tests_unit_test_core_session_SOURCES = tests/unit/test_core_session.c
tests_unit_test_core_session_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_session_LDADD = $(core_ldadd)
tests_unit_test_core_votes_SOURCES = tests/unit/test_core_votes.c
tests_unit_test_core_votes_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_votes_LDADD = $(core_ldadd)
tests_unit_test_core_ticket_SOURCES = tests/unit/test_core_ticket.c
tests_unit_test_core_ticket_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_ticket_LDADD = $(core_ldadd)
tests_unit_test_core_last_SOURCES = tests/unit/test_core_last.c
tests_unit_test_core_last_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_last_LDADD = $(core_ldadd)
tests_unit_test_core_replica_SOURCES = tests/unit/test_core_replica.c
tests_unit_test_core_replica_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_replica_LDADD = $(core_ldadd)
tests_unit_test_core_orphan_SOURCES = tests/unit/test_core_orphan.c
tests_unit_test_core_orphan_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_orphan_LDADD = $(core_ldadd)
tests_unit_test_core_deadlock_SOURCES = tests/unit/test_core_deadlock.c
tests_unit_test_core_deadlock_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_deadlock_LDADD = $(core_ldadd)
tests_unit_test_core_told_SOURCES = tests/unit/test_core_told.c
tests_unit_test_core_told_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_told_LDADD = $(core_ldadd)
tests_unit_test_core_owner_SOURCES = tests/unit/test_core_owner.c
tests_unit_test_core_owner_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_owner_LDADD = src/core/client/libclient.la src/core/common/libcommon.la src/base/libbase.la $(CMOCKA_LIBS)
tests_unit_test_core_group_SOURCES = tests/unit/test_core_group.c
tests_unit_test_core_group_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_group_LDADD = $(core_ldadd)
tests_unit_test_core_leader_SOURCES = tests/unit/test_core_leader.c tests/unit/test.h
tests_unit_test_core_leader_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_leader_LDADD = $(core_ldadd)
tests_unit_test_core_quorum_SOURCES = tests/unit/test_core_quorum.c
tests_unit_test_core_quorum_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_quorum_LDADD = $(core_ldadd)
tests_unit_test_core_past_SOURCES = tests/unit/test_core_past.c tests/unit/test.h
tests_unit_test_core_past_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_past_LDADD = $(core_ldadd)
tests_unit_test_core_member_SOURCES = tests/unit/test_core_member.c
tests_unit_test_core_member_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_member_LDADD = $(core_ldadd)
tests_unit_test_core_names_SOURCES = tests/unit/test_core_names.c
tests_unit_test_core_names_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_names_LDADD = $(core_ldadd)
# the agent alone
check_LTLIBRARIES += tests/unit/libagentrig.la
tests_unit_libagentrig_la_SOURCES = tests/unit/agent_rig.c tests/unit/agent_rig.h tests/unit/test.h
tests_unit_libagentrig_la_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
rig_ldadd = tests/unit/libagentrig.la src/wire/libwire.la src/core/libcore.la src/base/libbase.la $(PROTOBUF_C_LIBS) $(CMOCKA_LIBS)
tests_unit_test_core_agent_open_SOURCES = tests/unit/test_core_agent_open.c
tests_unit_test_core_agent_open_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_agent_open_LDADD = $(rig_ldadd)
tests_unit_test_core_agent_resolve_SOURCES = tests/unit/test_core_agent_resolve.c
tests_unit_test_core_agent_resolve_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_agent_resolve_LDADD = $(rig_ldadd)
tests_unit_test_core_agent_database_SOURCES = tests/unit/test_core_agent_database.c
tests_unit_test_core_agent_database_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_agent_database_LDADD = $(rig_ldadd)
tests_unit_test_core_agent_member_SOURCES = tests/unit/test_core_agent_member.c
tests_unit_test_core_agent_member_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_agent_member_LDADD = $(rig_ldadd)
endif
tests_unit_test_core_sweep_SOURCES = tests/unit/test_core_sweep.c tests/unit/test.h
tests_unit_test_core_sweep_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_test_core_sweep_LDADD = src/core/coordinator/libcoordinator.la src/core/paxos/libpaxos.la \
	src/core/names/libnames.la src/wire/libwire.la src/core/common/libcommon.la src/base/libbase.la \
	$(PROTOBUF_C_LIBS) $(CMOCKA_LIBS)
