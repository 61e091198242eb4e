# tests/fuzz: fuzzers, which tests/fuzz/run builds with clang.
EXTRA_DIST += tests/fuzz/run tests/fuzz/core.c tests/fuzz/wire.c tests/fuzz/sample.h \
	tests/fuzz/pgsql.c tests/fuzz/mysql.c tests/fuzz/sql_filter.h tests/fuzz/sql.dict tests/fuzz/txsql.c
