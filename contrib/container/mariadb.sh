#!/bin/sh
# Creates the agent's account and the bank, at the first start of MariaDB's container.
set -e
password=$(printf %s "$BANK_PASSWORD" | sed "s/['\\\\]/&&/g")
cat /sql/mariadb/bank.sql /sql/mariadb/roles.sql - <<END | MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -u root
CALL bank.bank_fill (10, 1000);
CREATE USER txagent@'%' IDENTIFIED BY '$password';
GRANT txcoord_agent TO txagent@'%';
SET DEFAULT ROLE txcoord_agent FOR txagent@'%';
DROP USER txagent@localhost;
END
