# Nodes, locks, watches and guarded commits, on real processes and databases.
if HAVE_PGSQL
if HAVE_MYSQL
check_PROGRAMS += tests/system/names/names_shell
TESTS += tests/system/names/test_names.py
endif
endif
if HAVE_PGSQL
if HAVE_MYSQL
if HAVE_MICROHTTPD
PLAIN_TESTS += tests/system/names/test_names_tools.py
endif
endif
endif
EXTRA_DIST += tests/system/names/test_names.py tests/system/names/test_names_tools.py

tests_system_names_names_shell_SOURCES = tests/system/names/names_shell.c tests/bank/bank_crash.c \
	tests/bank/bank_crash.h
tests_system_names_names_shell_CPPFLAGS = $(tests_system_crashes_hold_rows_CPPFLAGS)
tests_system_names_names_shell_LDADD = $(tests_system_crashes_hold_rows_LDADD)
tests_system_names_names_shell_LDFLAGS = $(tests_system_crashes_hold_rows_LDFLAGS)
