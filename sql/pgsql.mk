# What a database administrator runs in PostgreSQL.
postgresqlsqldir = $(pkgdatadir)/sql/postgresql
dist_postgresqlsql_DATA = sql/postgresql/in_doubt.sql sql/postgresql/bank.sql \
	sql/postgresql/saga.sql sql/postgresql/service.sql sql/postgresql/schema.sql
