# Unit tests of src/net.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/net/test_net tests/unit/net/test_net_keys
endif

tests_unit_net_test_net_SOURCES = tests/unit/net/test_net.c
tests_unit_net_test_net_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(ZMQ_CFLAGS)
tests_unit_net_test_net_LDADD = src/net/libnet.la src/wire/libwire.la src/core/libcore.la src/base/libbase.la \
	$(CMOCKA_LIBS) $(ZMQ_LIBS)

tests_unit_net_test_net_keys_SOURCES = tests/unit/net/test_net_keys.c
tests_unit_net_test_net_keys_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(ZMQ_CFLAGS)
tests_unit_net_test_net_keys_LDADD = src/net/libnet.la src/wire/libwire.la src/core/libcore.la src/base/libbase.la \
	$(CMOCKA_LIBS) $(ZMQ_LIBS)
