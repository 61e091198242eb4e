# The real coordinator, with tests that speak its protocol themselves.
if HAVE_CMOCKA
check_PROGRAMS += tests/system/coordinator/coordinator tests/system/coordinator/coordinator_group
TESTS += tests/system/coordinator/coordinator tests/system/coordinator/coordinator_group
endif
PLAIN_TESTS += tests/system/coordinator/test_own_client.py
EXTRA_DIST += tests/system/coordinator/test_own_client.py

tests_system_coordinator_coordinator_SOURCES = tests/system/coordinator/coordinator.c \
	tests/system/coordinator/coordinator_harness.c tests/system/coordinator/coordinator_harness.h
tests_system_coordinator_coordinator_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir) \
	-DTEST_DAEMON='"$(abs_top_builddir)/src/txcoord/txcoord"'
tests_system_coordinator_coordinator_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(JANSSON_CFLAGS) $(ZMQ_CFLAGS)
tests_system_coordinator_coordinator_LDADD = src/net/libnet.la src/wire/libwire.la src/core/libcore.la \
	src/base/libbase.la $(CMOCKA_LIBS) $(JANSSON_LIBS) $(ZMQ_LIBS)

tests_system_coordinator_coordinator_group_SOURCES = tests/system/coordinator/coordinator_group.c \
	tests/system/coordinator/coordinator_harness.c tests/system/coordinator/coordinator_harness.h
tests_system_coordinator_coordinator_group_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir) \
	-DTEST_DAEMON='"$(abs_top_builddir)/src/txcoord/txcoord"'
tests_system_coordinator_coordinator_group_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(JANSSON_CFLAGS) $(ZMQ_CFLAGS)
tests_system_coordinator_coordinator_group_LDADD = src/net/libnet.la src/wire/libwire.la src/core/libcore.la \
	src/base/libbase.la $(CMOCKA_LIBS) $(JANSSON_LIBS) $(ZMQ_LIBS)
