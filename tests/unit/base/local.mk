# Unit tests of src/base.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/base/test_base tests/unit/base/test_quote
endif

tests_unit_base_test_base_SOURCES = tests/unit/base/test_base.c tests/unit/test.h
tests_unit_base_test_base_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_base_test_base_LDADD = src/base/libbase.la $(CMOCKA_LIBS)

tests_unit_base_test_quote_SOURCES = tests/unit/base/test_quote.c
tests_unit_base_test_quote_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_base_test_quote_LDADD = src/base/libbase.la $(CMOCKA_LIBS)
