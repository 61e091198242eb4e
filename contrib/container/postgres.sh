#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Creates the bank, and the agent's accounts with a known password, at the first start of PostgreSQL's container.
set -e
psql -v ON_ERROR_STOP=1 -U postgres -d bank -v rows=10 -v balance=1000 -v password="$BANK_PASSWORD" \
    -f /sql/postgresql/bank.sql -f - <<'END'
CREATE ROLE txagent PASSWORD :'password';
CREATE ROLE txagent_recovery PASSWORD :'password';
END
