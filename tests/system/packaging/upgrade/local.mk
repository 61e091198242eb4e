# What earlier releases have written, and a group whose replicas have different versions.
# txcoord_next is the coordinator as the next release may have it (src/base/version.h).
check_PROGRAMS += tests/system/packaging/upgrade/txcoord_next
EXTRA_DIST += tests/system/packaging/upgrade/write_formats tests/formats
EXTRA_DIST += tests/system/packaging/upgrade/tx_callers.c

tests_system_packaging_upgrade_txcoord_next_SOURCES = $(src_txcoord_txcoord_SOURCES) src/wire/frame.c src/wire/rows.c \
	src/log/format.c src/log/segment.c
tests_system_packaging_upgrade_txcoord_next_CPPFLAGS = $(AM_CPPFLAGS) -DVERSION_READS=3
tests_system_packaging_upgrade_txcoord_next_CFLAGS = $(AM_CFLAGS) $(JANSSON_CFLAGS) $(PROTOBUF_C_CFLAGS)
tests_system_packaging_upgrade_txcoord_next_LDADD = $(src_txcoord_txcoord_LDADD)
