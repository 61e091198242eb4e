# Unit tests of src/libtxcoord.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/libtxcoord/test_client_api tests/unit/libtxcoord/test_client_loop \
	tests/unit/libtxcoord/test_client_leader tests/unit/libtxcoord/test_client_pieces \
	tests/unit/libtxcoord/test_client_fork tests/unit/libtxcoord/test_xa_calls
check_PROGRAMS += tests/unit/libtxcoord/test_client_batch
check_PROGRAMS += tests/unit/libtxcoord/test_client_async
endif
dist_check_SCRIPTS += tests/unit/libtxcoord/test_client_symbols

client_patience = tests/lib/patience.c tests/lib/patience.h

tests_unit_libtxcoord_test_client_api_SOURCES = tests/unit/libtxcoord/test_client_api.c $(client_patience)
tests_unit_libtxcoord_test_client_api_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=client_new
tests_unit_libtxcoord_test_client_api_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/tests/lib
tests_unit_libtxcoord_test_client_api_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_libtxcoord_test_client_api_LDADD = tests/lib/libfakepeer.la src/libtxcoord/libclient.la src/net/libnet.la \
	src/wire/libwire.la $(CMOCKA_LIBS)

tests_unit_libtxcoord_test_client_batch_SOURCES = tests/unit/libtxcoord/test_client_batch.c $(client_patience)
tests_unit_libtxcoord_test_client_batch_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=client_new
tests_unit_libtxcoord_test_client_batch_CPPFLAGS = $(tests_unit_libtxcoord_test_client_api_CPPFLAGS)
tests_unit_libtxcoord_test_client_batch_CFLAGS = $(tests_unit_libtxcoord_test_client_api_CFLAGS)
tests_unit_libtxcoord_test_client_batch_LDADD = $(tests_unit_libtxcoord_test_client_api_LDADD)

tests_unit_libtxcoord_test_client_async_SOURCES = tests/unit/libtxcoord/test_client_async.c
tests_unit_libtxcoord_test_client_async_CPPFLAGS = $(tests_unit_libtxcoord_test_client_api_CPPFLAGS)
tests_unit_libtxcoord_test_client_async_CFLAGS = $(tests_unit_libtxcoord_test_client_api_CFLAGS)
tests_unit_libtxcoord_test_client_async_LDADD = $(tests_unit_libtxcoord_test_client_api_LDADD)

tests_unit_libtxcoord_test_client_loop_SOURCES = tests/unit/libtxcoord/test_client_loop.c
tests_unit_libtxcoord_test_client_loop_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_libtxcoord_test_client_loop_LDADD = src/libtxcoord/libclient.la src/core/libcore.la src/base/libbase.la \
	$(CMOCKA_LIBS)

tests_unit_libtxcoord_test_client_fork_SOURCES = tests/unit/libtxcoord/test_client_fork.c $(client_patience)
tests_unit_libtxcoord_test_client_fork_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=client_new
tests_unit_libtxcoord_test_client_fork_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/tests/lib
tests_unit_libtxcoord_test_client_fork_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_libtxcoord_test_client_fork_LDADD = tests/lib/libfakepeer.la src/libtxcoord/libclient.la src/net/libnet.la \
	src/wire/libwire.la $(CMOCKA_LIBS)

tests_unit_libtxcoord_test_client_leader_SOURCES = tests/unit/libtxcoord/test_client_leader.c $(client_patience)
tests_unit_libtxcoord_test_client_leader_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=client_new
tests_unit_libtxcoord_test_client_leader_CPPFLAGS = $(tests_unit_libtxcoord_test_client_api_CPPFLAGS)
tests_unit_libtxcoord_test_client_leader_CFLAGS = $(tests_unit_libtxcoord_test_client_api_CFLAGS)
tests_unit_libtxcoord_test_client_leader_LDADD = $(tests_unit_libtxcoord_test_client_api_LDADD)

tests_unit_libtxcoord_test_client_pieces_SOURCES = tests/unit/libtxcoord/test_client_pieces.c
tests_unit_libtxcoord_test_client_pieces_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_libtxcoord_test_client_pieces_LDADD = src/libtxcoord/libclient.la src/admin/libadmin.la src/daemon/libdaemon.la $(program_libs) \
	src/net/libnet.la src/wire/libwire.la src/base/libbase.la $(JANSSON_LIBS) $(CMOCKA_LIBS)

tests_unit_libtxcoord_test_xa_calls_SOURCES = tests/unit/libtxcoord/test_xa_calls.c
tests_unit_libtxcoord_test_xa_calls_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/tests/lib
tests_unit_libtxcoord_test_xa_calls_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_libtxcoord_test_xa_calls_LDADD = src/libtxcoord/libxaclient.la src/libtxcoord/libtxcoord.la $(CMOCKA_LIBS)
EXTRA_tests_unit_libtxcoord_test_xa_calls_DEPENDENCIES = tests/lib/txc_scripted_xa.la
