# The MariaDB plugin against a real, private server.
if HAVE_CMOCKA
if HAVE_MYSQL
check_PROGRAMS += tests/plugins/mysql/plugin_mysql
endif
endif

tests_plugins_mysql_plugin_mysql_SOURCES = tests/plugins/mysql/my_fixture.c tests/plugins/mysql/my_fixture.h \
	tests/plugins/mysql/my_chain.c \
	tests/plugins/mysql/my_check.c tests/plugins/mysql/my_crash.c tests/plugins/mysql/my_enlisted.c \
	tests/plugins/mysql/my_finish.c tests/plugins/mysql/my_guard.c tests/plugins/mysql/my_markers.c \
	tests/plugins/mysql/my_odd.c tests/plugins/mysql/my_result.c tests/plugins/mysql/my_session.c \
	tests/plugins/mysql/my_snapshot.c tests/plugins/mysql/my_vote.c tests/plugins/mysql/plugin_mysql.c
tests_plugins_mysql_plugin_mysql_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(MYSQL_CFLAGS)
tests_plugins_mysql_plugin_mysql_LDADD = src/libtxcoord/libclient.la src/net/libnet.la src/wire/libwire.la \
	$(CMOCKA_LIBS) $(MYSQL_LIBS)
EXTRA_tests_plugins_mysql_plugin_mysql_DEPENDENCIES = plugins/mysql/txc_rm_mysql.la
tests_plugins_mysql_plugin_mysql_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)
