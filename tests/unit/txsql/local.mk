# Unit tests of src/txsql.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/txsql/test_txsql_split
endif

tests_unit_txsql_test_txsql_split_SOURCES = tests/unit/txsql/test_txsql_split.c
tests_unit_txsql_test_txsql_split_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_txsql_test_txsql_split_LDADD = src/txsql/libtxsql.la src/base/libbase.la $(CMOCKA_LIBS)
