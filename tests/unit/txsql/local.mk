# Unit tests of src/txsql.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/txsql/test_txsql_split
endif

tests_unit_txsql_test_txsql_split_SOURCES = tests/unit/txsql/test_txsql_split.c
tests_unit_txsql_test_txsql_split_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_txsql_test_txsql_split_LDADD = src/txsql/libtxsql.la src/base/libbase.la $(CMOCKA_LIBS)

# For tests/system/operations/scripts/test_splitting.py.
check_PROGRAMS += tests/unit/txsql/print_statements
tests_unit_txsql_print_statements_SOURCES = tests/unit/txsql/print_statements.c
tests_unit_txsql_print_statements_LDADD = src/txsql/libtxsql.la src/base/libbase.la
