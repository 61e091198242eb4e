#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Creates the bank at the first start of MariaDB's container.
set -e
export MYSQL_PWD="$MARIADB_ROOT_PASSWORD"
mariadb -u root </sql/mariadb/bank.sql
mariadb -u root bank -e 'CALL bank_fill (10, 1000)'
