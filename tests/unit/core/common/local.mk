# Unit tests of src/core/common.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/core/common/test_core_quorum
endif

tests_unit_core_common_test_core_quorum_SOURCES = tests/unit/core/common/test_core_quorum.c
tests_unit_core_common_test_core_quorum_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_common_test_core_quorum_LDADD = $(core_ldadd)
