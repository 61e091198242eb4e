# Unit tests of src/core/protocol.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/core/protocol/test_core_quorum
endif

tests_unit_core_protocol_test_core_quorum_SOURCES = tests/unit/core/protocol/test_core_quorum.c
tests_unit_core_protocol_test_core_quorum_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_protocol_test_core_quorum_LDADD = $(core_ldadd)
