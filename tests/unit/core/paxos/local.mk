# Unit tests of src/core/paxos.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/core/paxos/test_core_group
endif

tests_unit_core_paxos_test_core_group_SOURCES = tests/unit/core/paxos/test_core_group.c
tests_unit_core_paxos_test_core_group_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_paxos_test_core_group_LDADD = $(core_ldadd)
