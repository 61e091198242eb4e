# Applications, agents, coordinators and databases are killed under load.
if HAVE_PGSQL
if HAVE_MYSQL
check_PROGRAMS += tests/system/protocol/crashes/hold_rows
check_PROGRAMS += tests/system/protocol/crashes/snapshot_load
endif
endif
check_PROGRAMS += tests/system/protocol/crashes/client_stress tests/system/protocol/crashes/settler

tests_system_protocol_crashes_settler_SOURCES = tests/system/protocol/crashes/settler.c
tests_system_protocol_crashes_settler_LDADD = src/libtxcoord/libtxcoord.la

tests_system_protocol_crashes_client_stress_SOURCES = tests/system/protocol/crashes/client_stress.c
tests_system_protocol_crashes_client_stress_LDADD = src/libtxcoord/libtxcoord.la

tests_system_protocol_crashes_hold_rows_SOURCES = tests/system/protocol/crashes/hold_rows.c tests/bank/bank_crash.c \
	tests/bank/bank_crash.h
tests_system_protocol_crashes_hold_rows_CPPFLAGS = $(tests_bank_bank_tx_CPPFLAGS)
tests_system_protocol_crashes_hold_rows_LDADD = src/libtxcoord/libtxcoord-pg.la src/libtxcoord/libtxcoord-mysql.la \
	$(tests_bank_bank_tx_LDADD)
tests_system_protocol_crashes_hold_rows_LDFLAGS = $(tests_bank_bank_tx_LDFLAGS)

tests_system_protocol_crashes_snapshot_load_SOURCES = tests/system/protocol/crashes/snapshot_load.c
tests_system_protocol_crashes_snapshot_load_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir) $(LIBPQ_CFLAGS) $(MYSQL_CFLAGS)
tests_system_protocol_crashes_snapshot_load_LDADD = src/libtxcoord/libtxcoord-pg.la src/libtxcoord/libtxcoord-mysql.la \
	src/libtxcoord/libtxcoord.la $(LIBPQ_LIBS) $(MYSQL_LIBS)
