# The PostgreSQL plugin against a real, private server.
if HAVE_PGSQL
if HAVE_CMOCKA
check_PROGRAMS += tests/plugins/pgsql/plugin_pgsql
endif
endif

tests_plugins_pgsql_plugin_pgsql_SOURCES = tests/plugins/pgsql/pgsql_harness.c tests/plugins/pgsql/pgsql_harness.h \
	tests/plugins/pgsql/pgsql_enlisted.c tests/plugins/pgsql/pgsql_markers.c tests/plugins/pgsql/pgsql_recovery.c \
	tests/plugins/pgsql/pgsql_session.c tests/plugins/pgsql/pgsql_setup.c tests/plugins/pgsql/pgsql_sql.c \
	tests/plugins/pgsql/pgsql_snapshot.c tests/plugins/pgsql/pgsql_statement.c tests/plugins/pgsql/pgsql_vote.c
tests_plugins_pgsql_plugin_pgsql_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir) -I$(top_srcdir)/plugins $(LIBPQ_CFLAGS) $(CMOCKA_CFLAGS)
# -export-dynamic: a test counts what libpq sends.
tests_plugins_pgsql_plugin_pgsql_LDFLAGS = $(AM_LDFLAGS) -export-dynamic
tests_plugins_pgsql_plugin_pgsql_LDADD = src/libtxcoord/libclient.la src/net/libnet.la src/wire/libwire.la \
	$(LIBPQ_LIBS) $(CMOCKA_LIBS)
