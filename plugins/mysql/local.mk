# plugins/mysql: MariaDB and MySQL.
if HAVE_MYSQL
plugin_LTLIBRARIES += plugins/mysql/txc_rm_mysql.la
plugins_mysql_txc_rm_mysql_la_SOURCES = \
	plugins/mysql/switch.c plugins/mysql/connection/connection.h plugins/mysql/connection/config.c \
	plugins/mysql/connection/conn.c plugins/mysql/connection/session.c plugins/mysql/connection/deadline.c \
	plugins/mysql/connection/query.c plugins/mysql/connection/stmt.c plugins/mysql/connection/sql_filter.c \
	plugins/mysql/connection/lock.c plugins/mysql/connection/kill.c plugins/mysql/connection/param.c \
	plugins/mysql/connection/facts.c \
	plugins/mysql/recovery/recovery.h plugins/mysql/recovery/binlog.c plugins/mysql/recovery/blockers.c \
	plugins/mysql/recovery/alone.c plugins/mysql/recovery/holders.c \
	plugins/mysql/recovery/finish.c plugins/mysql/recovery/recover.c plugins/mysql/recovery/replicas.c \
	plugins/mysql/recovery/markers.c plugins/mysql/recovery/live.c plugins/mysql/recovery/participants.c \
	plugins/mysql/recovery/proof.c plugins/mysql/recovery/sessions.c plugins/mysql/branch/branch.h \
	plugins/mysql/branch/branch.c plugins/mysql/branch/chain.c plugins/mysql/branch/result.c \
	plugins/mysql/recovery/neighbours.c plugins/mysql/branch/bulk.c plugins/mysql/branch/engines.c \
	plugins/mysql/branch/snapshot.c plugins/mysql/branch/prepare.c plugins/mysql/admin/admin.h \
	plugins/mysql/admin/check.c plugins/mysql/admin/examine.c plugins/mysql/admin/jobs.c \
	plugins/mysql/admin/setup.c plugins/mysql/admin/remove.c plugins/mysql/admin/administrator.c \
	plugins/mysql/admin/administrator.h plugins/shared/cursor.h plugins/shared/directions.h \
	plugins/shared/findings.c plugins/shared/findings.h plugins/shared/numbers.c plugins/shared/numbers.h \
	plugins/shared/position.h plugins/shared/removal.h plugins/shared/secret.h \
	plugins/shared/shape.c plugins/shared/shape.h plugins/shared/waiting.c plugins/shared/waiting.h \
	src/dialect/my_info.h src/dialect/my_sql.c src/dialect/my_sql.h src/dialect/my_tls.c src/dialect/my_tls.h \
	plugins/shared/party.c plugins/shared/party.h src/dialect/sql_mask.c src/dialect/sql_mask.h \
	src/dialect/sql_tokens.c src/dialect/sql_tokens.h \
	plugins/mysql/admin/settings.c src/dialect/my_url.c src/dialect/my_url.h \
	src/dialect/my_options.c src/dialect/my_options.h \
	plugins/mysql/admin/tables.c plugins/shared/table_list.c plugins/shared/table_list.h \
	plugins/mysql/branch/denial.c plugins/shared/denial.c plugins/shared/denial.h \
	plugins/mysql/admin/logins.c plugins/mysql/admin/grants.c plugins/mysql/admin/rights.c plugins/mysql/admin/schema.c \
	plugins/shared/accounts.c plugins/shared/accounts.h plugins/shared/schema.h
$(plugins_mysql_txc_rm_mysql_la_OBJECTS): sql/mariadb/tables.sql sql/mariadb/procedures.sql sql/mariadb/binlog.sql
plugins_mysql_txc_rm_mysql_la_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/plugins
plugins_mysql_txc_rm_mysql_la_CFLAGS = $(AM_CFLAGS) $(MYSQL_CFLAGS) $(SODIUM_CFLAGS) $(CRYPTO_CFLAGS)
plugins_mysql_txc_rm_mysql_la_LIBADD = src/os/libsecret.la src/base/libbase.la $(MYSQL_LIBS) $(SODIUM_LIBS) \
	$(CRYPTO_LIBS)
# nodelete: threads that used the client library call back into the plugin when they end.
plugins_mysql_txc_rm_mysql_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version \
	-export-symbols-regex '^txc_rm_switch$$' -Wl,-z,nodelete
endif
