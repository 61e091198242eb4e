# Unit tests of src/core/names.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/core/names/test_core_names
endif

tests_unit_core_names_test_core_names_SOURCES = tests/unit/core/names/test_core_names.c
tests_unit_core_names_test_core_names_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_core_names_test_core_names_LDADD = $(core_ldadd)
