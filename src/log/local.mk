# src/log: the durable log of a replica.
noinst_LTLIBRARIES += src/log/liblog.la
src_log_liblog_la_SOURCES = \
	src/log/crc32c.c src/log/crc32c.h \
	src/log/disk.c src/log/disk.h src/log/disk_posix.c \
	src/log/format.c src/log/format.h \
	src/log/batch.c src/log/batch.h \
	src/log/log_dump.c src/log/log_dump.h \
	src/log/log.c src/log/log.h src/log/log_impl.h \
	src/log/log_private.h src/log/log_thread.c \
	src/log/reader.c src/log/reader.h \
	src/log/recover.c src/log/recover.h src/log/replay.c \
	src/log/segment.c src/log/segment.h \
	src/log/store.c src/log/store.h src/log/store_impl.h \
	src/log/store_group.c \
	src/log/store_checkpoint.c src/log/store_open.c src/log/store_space.c
