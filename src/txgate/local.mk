# src/txgate: the cluster over HTTP.
if HAVE_MICROHTTPD
sbin_PROGRAMS += src/txgate/txgate
man_MANS = doc/man/txgate.8
endif
EXTRA_DIST += doc/man/txgate.8
src_txgate_txgate_SOURCES = src/txgate/txgate.c src/txgate/server.c src/txgate/server.h \
	src/txgate/framing.c src/txgate/framing.h src/txgate/tls.c src/txgate/tls.h \
	src/txgate/console.c src/txgate/console.h src/txgate/login.c src/txgate/login.h \
	src/txgate/metrics.c src/txgate/metrics.h \
	src/txgate/api.c src/txgate/api.h src/txgate/calls.c src/txgate/clients.c src/txgate/enlist.c src/txgate/transactions.c src/txgate/values.c \
	src/txgate/begin.c src/txgate/end.c src/txgate/plans.c src/txgate/programs.c src/txgate/transaction.c src/txgate/transaction.h src/txgate/work.c \
	src/txgate/budget.c src/txgate/problem.c src/txgate/receipts.c src/txgate/response.c src/txgate/strays.c \
	src/txgate/oneshot.c src/txgate/snapshot.c src/txgate/statement.c src/dialect/my_sql.c src/dialect/pg_sql.c
CONSOLE = src/txgate/console/index.html src/txgate/console/console.css src/txgate/openapi.json \
	src/txgate/console/console.js src/txgate/console/dom.js src/txgate/console/format.js \
	src/txgate/console/pages.js src/txgate/console/plots.js src/txgate/console/problems.js \
	src/txgate/console/session.js src/txgate/console/transaction.js src/txgate/console/waits.js
EXTRA_DIST += $(CONSOLE)
src/txgate/txgate-console.$(OBJEXT): $(CONSOLE)
src_txgate_txgate_CFLAGS = $(AM_CFLAGS) $(MICROHTTPD_CFLAGS) $(JANSSON_CFLAGS)
src_txgate_txgate_LDADD = src/admin/libadmin.la src/libtxcoord/libtxcoord.la src/daemon/libdaemon.la $(program_libs) \
	src/net/libnet.la src/wire/libwire.la src/core/libcore.la src/base/libbase.la $(MICROHTTPD_LIBS) $(JANSSON_LIBS)
