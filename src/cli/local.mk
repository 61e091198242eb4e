# src/cli: mistakes on a command line, text tables, and the terminal.
noinst_LTLIBRARIES += src/cli/libcli.la
src_cli_libcli_la_SOURCES = \
	src/cli/output.c src/cli/output.h src/cli/table.c src/cli/table.h src/cli/terminal.c src/cli/terminal.h \
	src/cli/usage.c src/cli/usage.h
src_cli_libcli_la_CFLAGS = $(AM_CFLAGS) $(JANSSON_CFLAGS)
