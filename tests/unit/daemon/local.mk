# Unit tests of src/daemon.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/daemon/test_config tests/unit/daemon/test_daemon tests/unit/daemon/test_writer
endif

tests_unit_daemon_test_config_SOURCES = tests/unit/daemon/test_config.c
tests_unit_daemon_test_config_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_daemon_test_config_LDADD = src/daemon/libdaemon.la $(program_libs) src/core/libcore.la src/base/libbase.la $(CMOCKA_LIBS)

tests_unit_daemon_test_writer_SOURCES = tests/unit/daemon/test_writer.c
tests_unit_daemon_test_writer_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(CZMQ_CFLAGS)
tests_unit_daemon_test_writer_LDADD = src/config/libwriter.la $(program_libs) src/core/libcore.la src/base/libbase.la $(CMOCKA_LIBS)

tests_unit_daemon_test_daemon_SOURCES = tests/unit/daemon/test_daemon.c
tests_unit_daemon_test_daemon_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_daemon_test_daemon_LDADD = src/daemon/libdaemon.la $(program_libs) src/core/libcore.la src/base/libbase.la $(CMOCKA_LIBS)
