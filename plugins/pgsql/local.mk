# plugins/pgsql: PostgreSQL, through libpq.
if HAVE_PGSQL
plugin_LTLIBRARIES += plugins/pgsql/txc_rm_pgsql.la
endif
plugins_pgsql_txc_rm_pgsql_la_SOURCES = \
	plugins/pgsql/switch.c plugins/pgsql/connection/connection.h plugins/pgsql/connection/conn.c \
	plugins/pgsql/connection/hosts.c plugins/pgsql/connection/deadline.c \
	plugins/pgsql/connection/side_connection.c plugins/pgsql/connection/pipe.c plugins/pgsql/connection/cache.c \
	plugins/pgsql/connection/silence.c \
	plugins/pgsql/connection/sql_filter.c plugins/pgsql/connection/session.c plugins/pgsql/connection/lock.c \
	plugins/pgsql/connection/fence.c plugins/pgsql/recovery/recovery.h plugins/pgsql/recovery/finish.c \
	plugins/pgsql/recovery/markers.c plugins/pgsql/recovery/participants.c plugins/pgsql/recovery/waits.c \
	plugins/pgsql/recovery/standbys.c \
	plugins/pgsql/branch/branch.h plugins/pgsql/branch/branch.c plugins/pgsql/branch/prepare.c \
	plugins/pgsql/branch/snapshot.c \
	plugins/pgsql/branch/reserved.c plugins/pgsql/branch/result.c plugins/pgsql/branch/copy.c plugins/pgsql/admin/admin.h \
	plugins/pgsql/admin/check.c plugins/pgsql/admin/examine.c plugins/pgsql/admin/jobs.c \
	plugins/pgsql/admin/failover.c \
	plugins/pgsql/admin/setup.c plugins/pgsql/admin/remove.c plugins/pgsql/admin/administrator.c \
	plugins/pgsql/admin/administrator.h plugins/shared/cursor.h plugins/shared/directions.h \
	plugins/shared/findings.c plugins/shared/findings.h plugins/shared/numbers.c plugins/shared/numbers.h \
	plugins/shared/position.h plugins/shared/removal.h plugins/shared/secret.h \
	plugins/shared/shape.c plugins/shared/shape.h plugins/shared/waiting.c plugins/shared/waiting.h \
	plugins/shared/party.c plugins/shared/party.h src/dialect/sql_mask.c src/dialect/sql_mask.h \
	src/dialect/sql_tokens.c src/dialect/sql_tokens.h \
	src/dialect/pg_sql.c src/dialect/pg_sql.h src/dialect/pg_tls.c src/dialect/pg_tls.h \
	plugins/pgsql/admin/conninfo.c plugins/pgsql/admin/search_path.c \
	plugins/pgsql/admin/tables.c plugins/shared/table_list.c plugins/shared/table_list.h \
	plugins/pgsql/branch/denial.c plugins/shared/denial.c plugins/shared/denial.h \
	plugins/pgsql/admin/logins.c plugins/pgsql/admin/grants.c plugins/pgsql/admin/rights.c \
	plugins/shared/accounts.c plugins/shared/accounts.h plugins/shared/schema.h
$(plugins_pgsql_txc_rm_pgsql_la_OBJECTS): sql/postgresql/schema.sql
plugins_pgsql_txc_rm_pgsql_la_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/plugins $(LIBPQ_CFLAGS) $(OPENSSL_CFLAGS)
# nodelete: libpq's TLS library leaves destructors in the threads that used it.
plugins_pgsql_txc_rm_pgsql_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version -shared \
	-export-symbols-regex '^txc_rm_switch$$' -Wl,-z,nodelete
if !SANITIZED
plugins_pgsql_txc_rm_pgsql_la_LDFLAGS += -Wl,-z,defs
endif
plugins_pgsql_txc_rm_pgsql_la_LIBADD = src/os/libsecret.la src/base/libbase.la $(LIBPQ_LIBS) $(OPENSSL_LIBS)
