# plugins/mysql: MariaDB and MySQL.
if HAVE_MYSQL
plugin_LTLIBRARIES += plugins/mysql/txc_rm_mysql.la
plugins_mysql_txc_rm_mysql_la_SOURCES = \
	plugins/mysql/my.h \
	plugins/mysql/branch.c \
	plugins/mysql/chain.c \
	plugins/mysql/check.c \
	plugins/mysql/conn.c \
	plugins/mysql/session.c \
	plugins/mysql/deadline.c \
	plugins/mysql/kill.c \
	plugins/mysql/examine.c plugins/shared/findings.c plugins/shared/findings.h \
	plugins/mysql/finish.c \
	plugins/mysql/lock.c \
	plugins/mysql/markers.c \
	plugins/mysql/participants.c plugins/shared/directions.h plugins/shared/refusals.h \
	plugins/mysql/param.c \
	plugins/mysql/prepare.c \
	plugins/mysql/proof.c \
	plugins/mysql/query.c \
	plugins/mysql/recover.c \
	plugins/mysql/result.c \
	plugins/mysql/sql_filter.c \
	plugins/mysql/sessions.c \
	plugins/mysql/setup.c plugins/mysql/administrator.c plugins/mysql/administrator.h \
	plugins/mysql/remove.c plugins/shared/removal.h \
	plugins/mysql/jobs.c \
	plugins/mysql/live.c plugins/shared/cursor.h \
	plugins/mysql/snapshot.c plugins/shared/position.h \
	plugins/mysql/stmt.c \
	plugins/mysql/switch.c \
	plugins/mysql/config.c \
	src/dialect/my_url.c src/dialect/my_url.h \
	plugins/shared/waiting.c plugins/shared/waiting.h \
	plugins/shared/numbers.c plugins/shared/numbers.h \
	plugins/shared/secret.h plugins/shared/shape.c plugins/shared/shape.h \
	src/dialect/my_sql.c src/dialect/my_sql.h \
	src/dialect/my_info.h src/dialect/my_tls.c src/dialect/my_tls.h
plugins_mysql_txc_rm_mysql_la_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/plugins/mysql -I$(top_srcdir)/plugins
plugins_mysql_txc_rm_mysql_la_CFLAGS = $(AM_CFLAGS) $(MYSQL_CFLAGS) $(SODIUM_CFLAGS) $(CRYPTO_CFLAGS)
plugins_mysql_txc_rm_mysql_la_LIBADD = src/os/libsecret.la src/base/libbase.la $(MYSQL_LIBS) $(SODIUM_LIBS) \
	$(CRYPTO_LIBS)
# nodelete: threads that used the client library call back into the plugin when they end.
plugins_mysql_txc_rm_mysql_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version \
	-export-symbols-regex '^txc_rm_switch$$' -Wl,-z,nodelete
endif
