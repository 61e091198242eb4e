# Unit tests of src/base.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/base/test_base
endif

tests_unit_base_test_base_SOURCES = tests/unit/base/test_base.c tests/unit/test.h
tests_unit_base_test_base_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_base_test_base_LDADD = src/base/libbase.la $(CMOCKA_LIBS)
