# Entries, locks, watches and guarded commits, on real processes and databases.
if HAVE_PGSQL
if HAVE_MYSQL
check_PROGRAMS += tests/system/protocol/kv/kv_shell
endif
endif

tests_system_protocol_kv_kv_shell_SOURCES = tests/system/protocol/kv/kv_shell.c tests/bank/bank_crash.c \
	tests/bank/bank_crash.h
tests_system_protocol_kv_kv_shell_CPPFLAGS = $(tests_system_protocol_crashes_hold_rows_CPPFLAGS)
tests_system_protocol_kv_kv_shell_LDADD = $(tests_system_protocol_crashes_hold_rows_LDADD)
tests_system_protocol_kv_kv_shell_LDFLAGS = $(tests_system_protocol_crashes_hold_rows_LDFLAGS)
