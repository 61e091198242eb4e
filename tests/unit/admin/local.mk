# Unit tests of src/admin.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/admin/test_client_admin
endif

tests_unit_admin_test_client_admin_SOURCES = tests/unit/admin/test_client_admin.c
tests_unit_admin_test_client_admin_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/tests/lib
tests_unit_admin_test_client_admin_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(JANSSON_CFLAGS)
tests_unit_admin_test_client_admin_LDADD = tests/lib/libfakepeer.la src/admin/libadmin.la src/os/libos.la src/status/libstatus.la src/net/libnet.la \
	src/wire/libwire.la $(JANSSON_LIBS) $(CMOCKA_LIBS)
