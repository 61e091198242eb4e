# src/libtxcoord: the client library.
pkginclude_HEADERS += src/include/txcoord/txcoord.h src/include/txcoord/txc_rm.h src/include/txcoord/txc_enlist.h \
	src/include/txcoord/txc_kv.h src/include/txcoord/txc_steps.h src/include/txcoord/txc_async.h \
	src/include/txcoord/txc_control.h src/include/txcoord/txc_propagation.h src/include/txcoord/txc_snapshot.h
pkginclude_HEADERS += src/include/txcoord/txcoord.hpp src/include/txcoord/txc_batcher.h \
	src/include/txcoord/txc_pool.h
pkgconfig_DATA += src/libtxcoord/libtxcoord.pc
EXTRA_DIST += src/libtxcoord/libtxcoord.map src/libtxcoord/public.abi

# For all public libraries.  contrib/abi says when the version must change.
# nodelete: a thread can return into a library after dlclose: from DNS, or to end its transaction of <tx.h>.
library_ldflags = $(AM_LDFLAGS) -version-info 5:0:2 -no-undefined -Wl,-z,nodelete

# All of it, for the shared library and for tests that look inside.
noinst_LTLIBRARIES += src/libtxcoord/libclient.la
src_libtxcoord_libclient_la_SOURCES = \
	src/libtxcoord/report.c src/libtxcoord/report.h \
	src/libtxcoord/call.h src/libtxcoord/options.c src/libtxcoord/options.h src/os/guest.h \
	src/libtxcoord/resources.c src/libtxcoord/resources.h src/libtxcoord/statements.c src/libtxcoord/statements.h \
	src/libtxcoord/client.c src/libtxcoord/client.h \
	src/libtxcoord/loop.c src/libtxcoord/loop.h \
	src/libtxcoord/engine.c src/libtxcoord/engine.h \
	src/libtxcoord/enlist/enlist.c src/libtxcoord/enlist/enlist.h src/libtxcoord/enlist/callbacks.c \
	src/libtxcoord/steps.c \
	src/libtxcoord/fork.c src/libtxcoord/fork.h \
	src/libtxcoord/link.c src/libtxcoord/link.h \
	src/libtxcoord/notices.c src/libtxcoord/notices.h src/libtxcoord/reasons.c \
	src/libtxcoord/kv.c src/libtxcoord/param.c \
	src/libtxcoord/shell.c src/libtxcoord/shell.h \
	src/libtxcoord/result.c src/libtxcoord/retryable.c src/libtxcoord/retryable.h \
	src/libtxcoord/reserve.c \
	src/dialect/sql_tokens.c src/libtxcoord/savepoints.c src/libtxcoord/savepoints.h src/libtxcoord/sql_ends.c \
	src/libtxcoord/enlist/offers.c \
	src/libtxcoord/transaction.c src/libtxcoord/transaction.h \
	src/libtxcoord/begin.c \
	src/libtxcoord/commit.c src/libtxcoord/exec.c src/libtxcoord/propagation.c src/libtxcoord/snapshot.c \
	src/libtxcoord/pools/batched.c src/libtxcoord/pools/batched.h src/libtxcoord/pools/borrow.c \
	src/libtxcoord/pools/pool.c src/libtxcoord/pools/pool.h src/libtxcoord/pools/sleep.h \
	src/libtxcoord/pools/turns.c src/libtxcoord/pools/turns.h \
	src/libtxcoord/run.c
# An exception of C++ can pass through txc_run, whose cleanups must then run.
unwinding_objects = src/libtxcoord/run.lo
$(unwinding_objects): AM_CFLAGS += -fexceptions
digesting_objects = src/libtxcoord/propagation.lo
$(digesting_objects): AM_CFLAGS += $(SODIUM_CFLAGS)
src_libtxcoord_libclient_la_LIBADD = src/core/client/libclient.la src/config/libconfig.la $(SODIUM_LIBS)

lib_LTLIBRARIES += src/libtxcoord/libtxcoord.la
src_libtxcoord_libtxcoord_la_SOURCES =
src_libtxcoord_libtxcoord_la_LIBADD = src/libtxcoord/libclient.la src/net/libnet.la src/wire/libwire.la
src_libtxcoord_libtxcoord_la_LDFLAGS = $(library_ldflags) \
	-Wl,--version-script=$(top_srcdir)/src/libtxcoord/libtxcoord.map
EXTRA_src_libtxcoord_libtxcoord_la_DEPENDENCIES = $(top_srcdir)/src/libtxcoord/libtxcoord.map

# One for each database library, so that a program needs only those that it uses.
EXTRA_DIST += src/libtxcoord/libtxcoord-pg.map src/libtxcoord/libtxcoord-mysql.map
if HAVE_LIBPQ
pkginclude_HEADERS += src/include/txcoord/txc_pg.h
pkgconfig_DATA += src/libtxcoord/libtxcoord-pg.pc
lib_LTLIBRARIES += src/libtxcoord/libtxcoord-pg.la
endif
src_libtxcoord_libtxcoord_pg_la_SOURCES = src/libtxcoord/enlist/enlist_pg.c src/libtxcoord/enlist/pg_watch.c \
	src/libtxcoord/enlist/pg_watch.h src/libtxcoord/pools/pool_pg.c
src_libtxcoord_libtxcoord_pg_la_CFLAGS = $(AM_CFLAGS) $(LIBPQ_CFLAGS)
src_libtxcoord_libtxcoord_pg_la_LIBADD = src/libtxcoord/libtxcoord.la $(LIBPQ_LIBS)
src_libtxcoord_libtxcoord_pg_la_LDFLAGS = $(library_ldflags) \
	-Wl,--version-script=$(top_srcdir)/src/libtxcoord/libtxcoord-pg.map
EXTRA_src_libtxcoord_libtxcoord_pg_la_DEPENDENCIES = $(top_srcdir)/src/libtxcoord/libtxcoord-pg.map

# XA switches: the application's side.
pkginclude_HEADERS += src/include/txcoord/txc_xa.h
pkgconfig_DATA += src/libtxcoord/libtxcoord-xa.pc
EXTRA_DIST += src/libtxcoord/libtxcoord-xa.map
noinst_LTLIBRARIES += src/libtxcoord/libxaclient.la
src_libtxcoord_libxaclient_la_SOURCES = src/libtxcoord/enlist/enlist_xa.c src/libtxcoord/enlist/enlist_xa.h
lib_LTLIBRARIES += src/libtxcoord/libtxcoord-xa.la
src_libtxcoord_libtxcoord_xa_la_SOURCES =
src_libtxcoord_libtxcoord_xa_la_LIBADD = src/libtxcoord/libxaclient.la src/libtxcoord/libtxcoord.la
src_libtxcoord_libtxcoord_xa_la_LDFLAGS = $(library_ldflags) \
	-Wl,--version-script=$(top_srcdir)/src/libtxcoord/libtxcoord-xa.map
EXTRA_src_libtxcoord_libtxcoord_xa_la_DEPENDENCIES = $(top_srcdir)/src/libtxcoord/libtxcoord-xa.map

if HAVE_MYSQL
pkginclude_HEADERS += src/include/txcoord/txc_mysql.h
pkgconfig_DATA += src/libtxcoord/libtxcoord-mysql.pc
lib_LTLIBRARIES += src/libtxcoord/libtxcoord-mysql.la
endif
src_libtxcoord_libtxcoord_mysql_la_SOURCES = src/libtxcoord/enlist/enlist_mysql.c src/dialect/my_library.h \
	src/libtxcoord/pools/pool_mysql.c
src_libtxcoord_libtxcoord_mysql_la_CFLAGS = $(AM_CFLAGS) $(MYSQL_CFLAGS)
src_libtxcoord_libtxcoord_mysql_la_LIBADD = src/libtxcoord/libtxcoord.la $(MYSQL_LIBS)
src_libtxcoord_libtxcoord_mysql_la_LDFLAGS = $(library_ldflags) \
	-Wl,--version-script=$(top_srcdir)/src/libtxcoord/libtxcoord-mysql.map
EXTRA_src_libtxcoord_libtxcoord_mysql_la_DEPENDENCIES = $(top_srcdir)/src/libtxcoord/libtxcoord-mysql.map
