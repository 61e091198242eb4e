# Unit tests of src/core/kv.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/core/kv/test_core_kv
endif

tests_unit_core_kv_test_core_kv_SOURCES = tests/unit/core/kv/test_core_kv.c
tests_unit_core_kv_test_core_kv_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_kv_test_core_kv_LDADD = $(core_ldadd)
