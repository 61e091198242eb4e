# src/txcoord: the coordinator daemon.
sbin_PROGRAMS += src/txcoord/txcoord
src_txcoord_txcoord_SOURCES = \
	src/txcoord/coord.h src/txcoord/coord_answer.h \
	src/txcoord/coord_activity.c src/txcoord/coord_gateways.c \
	src/txcoord/coord_admin.c src/txcoord/coord_answer.c src/txcoord/coord_config.c \
	src/txcoord/coord_damage.c src/txcoord/coord_damage.h \
	src/txcoord/coord_group.c src/txcoord/coord_log.c src/txcoord/coord_loop.c \
	src/txcoord/coord_removal.c src/txcoord/coord_step.c \
	src/txcoord/coord_peers.c src/txcoord/coord_report.c src/txcoord/coord_stop.c \
	src/txcoord/coord_status.c src/txcoord/coord_status.h \
	src/txcoord/txcoord.c
src_txcoord_txcoord_CFLAGS = $(AM_CFLAGS) $(JANSSON_CFLAGS)
src_txcoord_txcoord_LDADD = \
	src/daemon/libdaemon.la $(program_libs) src/net/libnet.la src/log/liblog.la src/wire/libwire.la \
	src/core/libcore.la src/base/libbase.la $(JANSSON_LIBS)
