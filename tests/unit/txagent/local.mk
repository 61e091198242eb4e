# Unit tests of src/txagent.
if HAVE_CMOCKA
check_PROGRAMS += tests/unit/txagent/test_agent_pool tests/unit/txagent/test_agent_daemon \
	tests/unit/txagent/test_agent_leader tests/unit/txagent/test_agent_config \
	tests/unit/txagent/test_agent_progress
endif

tests_unit_txagent_test_agent_pool_SOURCES = tests/unit/txagent/test_agent_pool.c
tests_unit_txagent_test_agent_pool_CPPFLAGS = $(tests_unit_lib_test_mem_rm_CPPFLAGS)
tests_unit_txagent_test_agent_pool_CFLAGS = $(tests_unit_lib_test_mem_rm_CFLAGS)
tests_unit_txagent_test_agent_pool_LDADD = src/txagent/libtxagent.la src/daemon/libdaemon.la $(program_libs) \
	src/net/libnet.la src/wire/libwire.la src/core/libcore.la src/base/libbase.la $(CMOCKA_LIBS)

tests_unit_txagent_test_agent_daemon_SOURCES = tests/unit/txagent/test_agent_daemon.c \
	tests/unit/txagent/agent_world.c tests/unit/txagent/agent_world.h
tests_unit_txagent_test_agent_daemon_CPPFLAGS = $(tests_unit_lib_test_mem_rm_CPPFLAGS) \
	-DTEST_BUILD='"$(abs_top_builddir)"'
tests_unit_txagent_test_agent_daemon_CFLAGS = $(tests_unit_lib_test_mem_rm_CFLAGS) $(ZMQ_CFLAGS)
tests_unit_txagent_test_agent_daemon_LDADD = src/daemon/libdaemon.la $(program_libs) src/net/libnet.la src/wire/libwire.la \
	src/core/libcore.la src/base/libbase.la $(CMOCKA_LIBS) $(ZMQ_LIBS)

tests_unit_txagent_test_agent_leader_SOURCES = tests/unit/txagent/test_agent_leader.c \
	tests/unit/txagent/agent_world.c tests/unit/txagent/agent_world.h
tests_unit_txagent_test_agent_leader_CPPFLAGS = $(tests_unit_txagent_test_agent_daemon_CPPFLAGS)
tests_unit_txagent_test_agent_leader_CFLAGS = $(tests_unit_txagent_test_agent_daemon_CFLAGS)
tests_unit_txagent_test_agent_leader_LDADD = $(tests_unit_txagent_test_agent_daemon_LDADD)

tests_unit_txagent_test_agent_config_SOURCES = tests/unit/txagent/test_agent_config.c tests/unit/wrong_values.h
tests_unit_txagent_test_agent_config_CPPFLAGS = $(tests_unit_lib_test_mem_rm_CPPFLAGS) \
	-DTEST_SOURCES='"$(abs_top_srcdir)"'
tests_unit_txagent_test_agent_config_CFLAGS = $(tests_unit_lib_test_mem_rm_CFLAGS)
tests_unit_txagent_test_agent_config_LDADD = $(src_txagent_txagent_LDADD) $(CMOCKA_LIBS)

tests_unit_txagent_test_agent_progress_SOURCES = tests/unit/txagent/test_agent_progress.c
tests_unit_txagent_test_agent_progress_CFLAGS = $(tests_unit_lib_test_mem_rm_CFLAGS) $(JANSSON_CFLAGS)
tests_unit_txagent_test_agent_progress_LDADD = $(src_txagent_txagent_LDADD) $(CMOCKA_LIBS)
