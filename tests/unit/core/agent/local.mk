# Unit tests of src/core/agent.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/core/agent/test_core_orphan tests/unit/core/agent/test_core_agent_open \
	tests/unit/core/agent/test_core_agent_resolve tests/unit/core/agent/test_core_agent_database \
	tests/unit/core/agent/test_core_agent_participant tests/unit/core/agent/test_core_agent_snapshot \
	tests/unit/core/agent/test_core_agent_waiting tests/unit/core/agent/test_core_agent_servers \
	tests/unit/core/agent/test_core_candidates tests/unit/core/agent/test_core_agent_reserved
check_LTLIBRARIES += tests/unit/core/agent/libagentrig.la
endif

tests_unit_core_agent_test_core_orphan_SOURCES = tests/unit/core/agent/test_core_orphan.c
tests_unit_core_agent_test_core_orphan_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_agent_test_core_orphan_LDADD = $(core_ldadd)

tests_unit_core_agent_libagentrig_la_SOURCES = tests/unit/core/agent/agent_rig.c tests/unit/core/agent/agent_rig.h \
	tests/unit/core/core_database.c \
	tests/unit/test.h
tests_unit_core_agent_libagentrig_la_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)

rig_ldadd = tests/unit/core/agent/libagentrig.la src/wire/libwire.la src/core/libcore.la src/base/libbase.la \
	$(PROTOBUF_C_LIBS) $(CMOCKA_LIBS)

tests_unit_core_agent_test_core_agent_open_SOURCES = tests/unit/core/agent/test_core_agent_open.c
tests_unit_core_agent_test_core_agent_open_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_agent_test_core_agent_open_LDADD = $(rig_ldadd)

tests_unit_core_agent_test_core_agent_resolve_SOURCES = tests/unit/core/agent/test_core_agent_resolve.c
tests_unit_core_agent_test_core_agent_resolve_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_agent_test_core_agent_resolve_LDADD = $(rig_ldadd)

tests_unit_core_agent_test_core_agent_database_SOURCES = tests/unit/core/agent/test_core_agent_database.c
tests_unit_core_agent_test_core_agent_database_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_agent_test_core_agent_database_LDADD = $(rig_ldadd)

tests_unit_core_agent_test_core_agent_participant_SOURCES = tests/unit/core/agent/test_core_agent_participant.c
tests_unit_core_agent_test_core_agent_participant_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_agent_test_core_agent_participant_LDADD = $(rig_ldadd)

tests_unit_core_agent_test_core_agent_snapshot_SOURCES = tests/unit/core/agent/test_core_agent_snapshot.c
tests_unit_core_agent_test_core_agent_snapshot_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_agent_test_core_agent_snapshot_LDADD = $(rig_ldadd)

tests_unit_core_agent_test_core_agent_waiting_SOURCES = tests/unit/core/agent/test_core_agent_waiting.c
tests_unit_core_agent_test_core_agent_waiting_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_agent_test_core_agent_waiting_LDADD = $(rig_ldadd)

tests_unit_core_agent_test_core_agent_reserved_SOURCES = tests/unit/core/agent/test_core_agent_reserved.c
tests_unit_core_agent_test_core_agent_reserved_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_agent_test_core_agent_reserved_LDADD = $(rig_ldadd)

tests_unit_core_agent_test_core_agent_servers_SOURCES = tests/unit/core/agent/test_core_agent_servers.c
tests_unit_core_agent_test_core_agent_servers_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_agent_test_core_agent_servers_LDADD = $(rig_ldadd)

tests_unit_core_agent_test_core_candidates_SOURCES = tests/unit/core/agent/test_core_candidates.c
tests_unit_core_agent_test_core_candidates_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_agent_test_core_candidates_LDADD = $(core_ldadd)
