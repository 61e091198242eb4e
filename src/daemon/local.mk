# src/daemon: what only a daemon needs.
noinst_LTLIBRARIES += src/daemon/libdaemon.la
src_daemon_libdaemon_la_SOURCES = \
	src/daemon/activity.c src/daemon/activity.h src/daemon/crash.c src/daemon/crash.h \
	src/daemon/notify.c src/daemon/notify.h src/daemon/options.c src/daemon/options.h src/daemon/own_key.c \
	src/daemon/own_key.h src/daemon/report.c src/daemon/report.h src/daemon/resources.c src/daemon/resources.h \
	src/daemon/reload.c src/daemon/reload.h
src_daemon_libdaemon_la_CFLAGS = $(AM_CFLAGS) $(JANSSON_CFLAGS)
src_daemon_libdaemon_la_LIBADD = $(JANSSON_LIBS)
