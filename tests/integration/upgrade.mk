# A group of replicas of several versions: the coordinator as the next release may have it (src/base/version.h).
check_PROGRAMS += tests/integration/txcoord_next
tests_integration_txcoord_next_SOURCES = $(src_txcoord_txcoord_SOURCES) \
	src/wire/frame.c src/wire/rows.c src/log/format.c src/log/segment.c
tests_integration_txcoord_next_CPPFLAGS = $(AM_CPPFLAGS) -DVERSION_READS=3
tests_integration_txcoord_next_CFLAGS = $(AM_CFLAGS) $(JANSSON_CFLAGS) $(PROTOBUF_C_CFLAGS)
tests_integration_txcoord_next_LDADD = $(src_txcoord_txcoord_LDADD)
TESTS += tests/integration/rolling_upgrade
EXTRA_DIST += tests/integration/rolling_upgrade
# What earlier releases have written.
PLAIN_TESTS += tests/integration/formats
EXTRA_DIST += tests/integration/formats tests/formats
# Other versions of the databases: contrib/check versions.
EXTRA_DIST += tests/integration/versions
