# src/daemon: what both daemons share.
noinst_LTLIBRARIES += src/daemon/libdaemon.la
src_daemon_libdaemon_la_SOURCES = \
	src/daemon/settings.c src/daemon/settings.h \
	src/daemon/activity_limits.h \
	src/daemon/crash.c src/daemon/crash.h \
	src/daemon/notify.c src/daemon/notify.h \
	src/daemon/options.c src/daemon/options.h \
	src/daemon/program.c src/daemon/program.h \
	src/daemon/report.c src/daemon/report.h \
	src/daemon/system.c src/daemon/system.h \
	src/daemon/usage.c src/daemon/usage.h \
	src/daemon/value.c src/daemon/value.h \
	src/daemon/zpl.c src/daemon/zpl.h
src_daemon_libdaemon_la_CFLAGS = $(AM_CFLAGS) $(CZMQ_CFLAGS)
src_daemon_libdaemon_la_LIBADD = $(CZMQ_LIBS)
