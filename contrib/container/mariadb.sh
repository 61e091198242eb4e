#!/bin/sh
# Creates the agent's accounts, the markers and the bank, at the first start of MariaDB's container.
set -e
password=$(printf %s "$BANK_PASSWORD" | sed "s/['\\\\]/&&/g")
MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -u root </sql/mariadb/bank.sql
cat - /sql/mariadb/roles.sql <<END | MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -u root bank
CALL bank_fill (10, 1000);
CREATE USER txagent@'%' IDENTIFIED BY '$password', txagent_recovery@'%' IDENTIFIED BY '$password';
SET @work = "txagent@'%'";
END
