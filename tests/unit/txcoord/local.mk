# Unit tests of src/txcoord.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/txcoord/test_txcoord
endif

tests_unit_txcoord_test_txcoord_SOURCES = tests/unit/txcoord/test_txcoord.c tests/unit/wrong_values.h \
	src/txcoord/coord.h src/txcoord/coord_config.c
tests_unit_txcoord_test_txcoord_CPPFLAGS = $(AM_CPPFLAGS) -DTEST_SOURCES='"$(abs_top_srcdir)"'
tests_unit_txcoord_test_txcoord_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_txcoord_test_txcoord_LDADD = src/daemon/libdaemon.la $(program_libs) src/net/libnet.la \
	src/wire/libwire.la src/core/libcore.la src/base/libbase.la $(CMOCKA_LIBS)
