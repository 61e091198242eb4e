# src/tools: what txctl, txsql, txgate and txcoord dev share.
noinst_LTLIBRARIES += src/tools/libtools.la
src_tools_libtools_la_SOURCES = \
	src/tools/admin.c src/tools/admin.h \
	src/tools/cluster.c src/tools/cluster.h src/tools/cluster_open.c \
	src/tools/cluster_status.c src/tools/cluster_waits.c \
	src/tools/cluster_activity.c \
	src/tools/doctor.c src/tools/doctor.h src/tools/health.c src/tools/health.h \
	src/tools/dump.c src/tools/dump.h \
	src/tools/history.c src/tools/history.h \
	src/tools/endpoint.c src/tools/endpoint.h \
	src/tools/file.c src/tools/file.h \
	src/tools/output.c src/tools/output.h \
	src/tools/terminal.c src/tools/terminal.h \
	src/tools/table.c src/tools/table.h
src_tools_libtools_la_CFLAGS = $(AM_CFLAGS) $(JANSSON_CFLAGS)
