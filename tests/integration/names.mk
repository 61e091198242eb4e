# Nodes, locks, watches and guarded commits, on real processes and databases.
if HAVE_PGSQL
if HAVE_MYSQL
check_PROGRAMS += tests/integration/names_shell
TESTS += tests/integration/names
endif
endif
EXTRA_DIST += tests/integration/names
tests_integration_names_shell_SOURCES = tests/integration/names_shell.c \
	tests/integration/bank_crash.c tests/integration/bank_crash.h
tests_integration_names_shell_CPPFLAGS = $(tests_integration_hold_rows_CPPFLAGS)
tests_integration_names_shell_LDADD = $(tests_integration_hold_rows_LDADD)
tests_integration_names_shell_LDFLAGS = $(tests_integration_hold_rows_LDFLAGS)
