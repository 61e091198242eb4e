# Unit tests of src/dialect.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/dialect/test_sql_mask
endif

tests_unit_dialect_test_sql_mask_SOURCES = tests/unit/dialect/test_sql_mask.c src/dialect/sql_mask.c src/dialect/sql_tokens.c
tests_unit_dialect_test_sql_mask_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_dialect_test_sql_mask_LDADD = src/base/libbase.la $(CMOCKA_LIBS)
