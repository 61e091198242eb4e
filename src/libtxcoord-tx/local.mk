# src/libtxcoord-tx: the X/Open TX interface on top of the client library's public API.
include_HEADERS += src/include/tx.h
pkginclude_HEADERS += src/include/txcoord/txc_xopen.h src/include/txcoord/txc_xopen_driver.h
pkgconfig_DATA += src/libtxcoord-tx/libtxcoord-tx.pc
EXTRA_DIST += src/libtxcoord-tx/libtxcoord-tx.map

# Without the client library, for a test that stands in for it.
noinst_LTLIBRARIES += src/libtxcoord-tx/libxo.la
src_libtxcoord_tx_libxo_la_SOURCES = \
	src/libtxcoord-tx/settings.c src/libtxcoord-tx/settings.h \
	src/libtxcoord-tx/process.c src/libtxcoord-tx/process.h \
	src/libtxcoord-tx/rm.c src/libtxcoord-tx/rm.h \
	src/libtxcoord-tx/state.c src/libtxcoord-tx/state.h \
	src/libtxcoord-tx/thread.c src/libtxcoord-tx/thread.h \
	src/libtxcoord-tx/tx.c \
	src/libtxcoord-tx/xa.c src/libtxcoord-tx/xa.h \
	src/dialect/xa_code.c src/dialect/xa_code.h
src_libtxcoord_tx_libxo_la_LIBADD = src/config/libconfig.la src/os/libsecret.la src/core/protocol/libprotocol.la src/base/libbase.la

lib_LTLIBRARIES += src/libtxcoord-tx/libtxcoord-tx.la
src_libtxcoord_tx_libtxcoord_tx_la_SOURCES =
src_libtxcoord_tx_libtxcoord_tx_la_LIBADD = src/libtxcoord-tx/libxo.la src/libtxcoord/libtxcoord-xa.la \
	src/libtxcoord/libtxcoord.la
src_libtxcoord_tx_libtxcoord_tx_la_LDFLAGS = $(library_ldflags) \
	-Wl,--version-script=$(top_srcdir)/src/libtxcoord-tx/libtxcoord-tx.map
EXTRA_src_libtxcoord_tx_libtxcoord_tx_la_DEPENDENCIES = $(top_srcdir)/src/libtxcoord-tx/libtxcoord-tx.map

# What hands out a thread's connections: one for each database library, so that a program needs only those that it uses.
EXTRA_DIST += src/libtxcoord-tx/libtxcoord-tx-pg.map src/libtxcoord-tx/libtxcoord-tx-mysql.map
if HAVE_LIBPQ
pkginclude_HEADERS += src/include/txcoord/txc_xopen_pg.h
pkgconfig_DATA += src/libtxcoord-tx/libtxcoord-tx-pg.pc
lib_LTLIBRARIES += src/libtxcoord-tx/libtxcoord-tx-pg.la
endif
src_libtxcoord_tx_libtxcoord_tx_pg_la_SOURCES = src/libtxcoord-tx/pg.c src/dialect/pg_tls.c src/dialect/pg_tls.h
src_libtxcoord_tx_libtxcoord_tx_pg_la_CFLAGS = $(AM_CFLAGS) $(LIBPQ_CFLAGS)
src_libtxcoord_tx_libtxcoord_tx_pg_la_LIBADD = src/libtxcoord-tx/libtxcoord-tx.la src/libtxcoord/libtxcoord-pg.la \
	src/os/libsecret.la $(LIBPQ_LIBS)
src_libtxcoord_tx_libtxcoord_tx_pg_la_LDFLAGS = $(library_ldflags) \
	-Wl,--version-script=$(top_srcdir)/src/libtxcoord-tx/libtxcoord-tx-pg.map
EXTRA_src_libtxcoord_tx_libtxcoord_tx_pg_la_DEPENDENCIES = $(top_srcdir)/src/libtxcoord-tx/libtxcoord-tx-pg.map

if HAVE_MYSQL
pkginclude_HEADERS += src/include/txcoord/txc_xopen_mysql.h
pkgconfig_DATA += src/libtxcoord-tx/libtxcoord-tx-mysql.pc
lib_LTLIBRARIES += src/libtxcoord-tx/libtxcoord-tx-mysql.la
endif
src_libtxcoord_tx_libtxcoord_tx_mysql_la_SOURCES = src/libtxcoord-tx/mysql.c \
	src/dialect/my_info.h src/dialect/my_options.c src/dialect/my_options.h src/dialect/my_tls.c src/dialect/my_tls.h
src_libtxcoord_tx_libtxcoord_tx_mysql_la_CFLAGS = $(AM_CFLAGS) $(MYSQL_CFLAGS)
src_libtxcoord_tx_libtxcoord_tx_mysql_la_LIBADD = src/libtxcoord-tx/libtxcoord-tx.la src/libtxcoord/libtxcoord-mysql.la \
	src/os/libsecret.la $(MYSQL_LIBS)
src_libtxcoord_tx_libtxcoord_tx_mysql_la_LDFLAGS = $(library_ldflags) \
	-Wl,--version-script=$(top_srcdir)/src/libtxcoord-tx/libtxcoord-tx-mysql.map
EXTRA_src_libtxcoord_tx_libtxcoord_tx_mysql_la_DEPENDENCIES = $(top_srcdir)/src/libtxcoord-tx/libtxcoord-tx-mysql.map
