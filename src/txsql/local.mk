# src/txsql: a shell for global transactions.  All but main is a library, for the unit tests.
noinst_LTLIBRARIES += src/txsql/libtxsql.la
src_txsql_libtxsql_la_SOURCES = \
	src/dialect/sql_tokens.c \
	src/txsql/sql_block.c src/txsql/sql_block.h \
	src/txsql/sql_command.c src/txsql/sql_command.h \
	src/txsql/sql_copy.c src/txsql/sql_copy.h \
	src/txsql/sql_database.c src/txsql/sql_database.h \
	src/txsql/sql_dialects.c src/txsql/sql_dialects.h \
	src/txsql/sql_dump.c src/txsql/sql_dump.h \
	src/txsql/sql_input.c src/txsql/sql_input.h \
	src/txsql/sql_interrupt.c src/txsql/sql_interrupt.h \
	src/txsql/sql_load.c src/txsql/sql_load.h \
	src/txsql/sql_local.c src/txsql/sql_local.h \
	src/txsql/sql_mysql.c \
	src/txsql/sql_native.c src/txsql/sql_native.h \
	src/txsql/sql_postgresql.c \
	src/txsql/sql_renew.c src/txsql/sql_renew.h \
	src/txsql/sql_result.c src/txsql/sql_result.h \
	src/txsql/sql_run.c src/txsql/sql_run.h \
	src/txsql/sql_scan.c src/txsql/sql_scan.h \
	src/txsql/sql_scan_mariadb.c \
	src/txsql/sql_scan_psql.c \
	src/txsql/sql_shell.c src/txsql/sql_shell.h \
	src/txsql/sql_split.c src/txsql/sql_split.h \
	src/txsql/sql_statement.c src/txsql/sql_statement.h \
	src/txsql/sql_words.c src/txsql/sql_words.h
src_txsql_libtxsql_la_CFLAGS = $(AM_CFLAGS) $(JANSSON_CFLAGS)

bin_PROGRAMS += src/txsql/txsql
src_txsql_txsql_SOURCES = src/txsql/txsql.c src/txsql/sql_prompt.c src/txsql/sql_prompt.h
src_txsql_txsql_CFLAGS = $(AM_CFLAGS) $(LIBEDIT_CFLAGS)
src_txsql_txsql_LDADD = src/txsql/libtxsql.la src/admin/libadmin.la src/libtxcoord/libtxcoord.la \
	$(program_libs) src/net/libnet.la src/wire/libwire.la \
	$(LIBEDIT_LIBS) $(JANSSON_LIBS)
