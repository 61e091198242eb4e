# plugins/pgsql: PostgreSQL, through libpq.
if HAVE_PGSQL
plugin_LTLIBRARIES += plugins/pgsql/txc_rm_pgsql.la
endif
plugins_pgsql_txc_rm_pgsql_la_SOURCES = \
	plugins/pgsql/pg.h \
	plugins/pgsql/side_connection.c \
	plugins/pgsql/deadline.c \
	plugins/pgsql/branch.c \
	plugins/pgsql/cache.c \
	plugins/pgsql/check.c \
	plugins/pgsql/conn.c \
	plugins/pgsql/examine.c plugins/shared/findings.c plugins/shared/findings.h \
	plugins/pgsql/fence.c \
	plugins/pgsql/finish.c \
	plugins/pgsql/hosts.c \
	plugins/pgsql/lock.c \
	plugins/pgsql/markers.c plugins/shared/cursor.h \
	plugins/pgsql/participants.c plugins/shared/directions.h plugins/shared/refusals.h \
	plugins/pgsql/pipe.c \
	plugins/pgsql/prepare.c \
	plugins/pgsql/result.c \
	plugins/pgsql/session.c \
	plugins/pgsql/setup.c plugins/pgsql/administrator.c plugins/pgsql/administrator.h \
	plugins/pgsql/remove.c plugins/shared/removal.h \
	plugins/pgsql/jobs.c \
	plugins/pgsql/snapshot.c plugins/shared/position.h \
	plugins/pgsql/sql.c \
	plugins/pgsql/switch.c \
	plugins/pgsql/waits.c \
	plugins/shared/waiting.c plugins/shared/waiting.h \
	plugins/shared/numbers.c plugins/shared/numbers.h \
	plugins/shared/secret.h plugins/shared/shape.c plugins/shared/shape.h \
	src/dialect/pg_sql.c src/dialect/pg_sql.h \
	src/dialect/pg_tls.c src/dialect/pg_tls.h
plugins_pgsql_txc_rm_pgsql_la_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/plugins $(LIBPQ_CFLAGS) $(OPENSSL_CFLAGS)
# nodelete: libpq's TLS library leaves destructors in the threads that used it.
plugins_pgsql_txc_rm_pgsql_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version -shared \
	-export-symbols-regex '^txc_rm_switch$$' -Wl,-z,nodelete
if !SANITIZED
plugins_pgsql_txc_rm_pgsql_la_LDFLAGS += -Wl,-z,defs
endif
plugins_pgsql_txc_rm_pgsql_la_LIBADD = src/os/libsecret.la src/base/libbase.la $(LIBPQ_LIBS) $(OPENSSL_LIBS)
