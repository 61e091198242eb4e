# Unit tests of src/core: single flows through all its machines.  The directories below test one machine each.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/core/test_core tests/unit/core/test_core_traces
check_LTLIBRARIES += tests/unit/core/libcoreworld.la
endif

tests_unit_core_libcoreworld_la_SOURCES = tests/unit/core/core_world.c tests/unit/core/core_world.h tests/unit/test.h \
	tests/unit/core/core_database.c tests/unit/core/core_database.h
tests_unit_core_libcoreworld_la_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)

core_ldadd = tests/unit/core/libcoreworld.la src/wire/libwire.la src/core/libcore.la src/base/libbase.la \
	$(PROTOBUF_C_LIBS) $(CMOCKA_LIBS)

tests_unit_core_test_core_SOURCES = tests/unit/core/test_core.c
tests_unit_core_test_core_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_test_core_LDADD = $(core_ldadd)

tests_unit_core_test_core_traces_SOURCES = tests/unit/core/test_core_traces.c
tests_unit_core_test_core_traces_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_test_core_traces_LDADD = $(core_ldadd)

include tests/unit/core/agent/local.mk
include tests/unit/core/branch/local.mk
include tests/unit/core/client/local.mk
include tests/unit/core/protocol/local.mk
include tests/unit/core/coordinator/local.mk
include tests/unit/core/kv/local.mk
include tests/unit/core/paxos/local.mk
