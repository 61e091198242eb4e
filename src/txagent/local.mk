# src/txagent: the agent daemon.
noinst_LTLIBRARIES += src/txagent/libtxagent.la
src_txagent_libtxagent_la_SOURCES = \
	src/txagent/agentd.c src/txagent/agentd.h \
	src/txagent/agentd_admin.c src/txagent/agentd_update.c \
	src/txagent/agentd_receive.c \
	src/txagent/budget.c src/txagent/budget.h \
	src/txagent/fiber.c src/txagent/fiber.h \
	src/txagent/item.c src/txagent/item.h \
	src/txagent/participants.c src/txagent/participants.h \
	src/txagent/execute.c src/txagent/execute.h \
	src/txagent/perform.c src/txagent/perform.h \
	src/txagent/pool.c src/txagent/pool.h src/txagent/progress.c src/txagent/progress.h \
	src/txagent/restored.c src/txagent/restored.h \
	src/txagent/lookout.c src/txagent/lookout.h src/txagent/safety.c src/txagent/safety.h \
	src/txagent/logins.c src/txagent/logins.h \
	src/txagent/agentd_config.c src/txagent/agentd_config.h \
	src/txagent/copy.c src/txagent/copy.h \
	src/txagent/recovery.c src/txagent/recovery.h \
	src/txagent/target.c src/txagent/target.h \
	src/txagent/waits.c src/txagent/waits.h \
	src/txagent/watch.c src/txagent/watch.h \
	src/txagent/server.h src/txagent/worker.c src/txagent/worker.h
src_txagent_libtxagent_la_CFLAGS = $(AM_CFLAGS) $(JANSSON_CFLAGS)
src_txagent_libtxagent_la_LIBADD = src/plugin/libplugin.la

sbin_PROGRAMS += src/txagent/txagent
src_txagent_txagent_SOURCES = src/txagent/txagent.c
src_txagent_txagent_LDADD = src/txagent/libtxagent.la src/daemon/libdaemon.la $(program_libs) src/net/libnet.la \
	src/wire/libwire.la src/core/libcore.la src/base/libbase.la $(JANSSON_LIBS)
