# Unit tests of the parts of plugins that need no server.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/plugins/test_xa_codes
endif
if HAVE_CMOCKA
if HAVE_MYSQL
check_PROGRAMS += tests/unit/plugins/test_mysql_sql_filter
endif
endif

tests_unit_plugins_test_mysql_sql_filter_SOURCES = tests/unit/plugins/test_mysql_sql_filter.c \
	plugins/mysql/connection/sql_filter.c src/dialect/sql_tokens.c
tests_unit_plugins_test_mysql_sql_filter_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/plugins
tests_unit_plugins_test_mysql_sql_filter_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(MYSQL_CFLAGS)
tests_unit_plugins_test_mysql_sql_filter_LDADD = src/base/libbase.la $(CMOCKA_LIBS)

tests_unit_plugins_test_xa_codes_SOURCES = tests/unit/plugins/test_xa_codes.c
tests_unit_plugins_test_xa_codes_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/tests/lib -I$(top_srcdir)/plugins/xa
tests_unit_plugins_test_xa_codes_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_plugins_test_xa_codes_LDADD = plugins/xa/libxa.la $(CMOCKA_LIBS)
EXTRA_tests_unit_plugins_test_xa_codes_DEPENDENCIES = tests/lib/txc_scripted_xa.la
