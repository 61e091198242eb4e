#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Creates the bank, and the agent's accounts with a known password, at the first start of MariaDB's container.
set -e
password=$(printf %s "$BANK_PASSWORD" | sed "s/['\\\\]/&&/g")
MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -u root </sql/mariadb/bank.sql
MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -u root bank <<END
CALL bank_fill (10, 1000);
CREATE USER txagent@'%' IDENTIFIED BY '$password', txagent_recovery@'%' IDENTIFIED BY '$password';
END
