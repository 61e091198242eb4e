#!/bin/sh
# Creates the agent's accounts, the markers and the bank, at the first start of PostgreSQL's container.
set -e
psql -v ON_ERROR_STOP=1 -U postgres -d bank -v agent=txagent -v rows=10 -v balance=1000 -v password="$BANK_PASSWORD" \
    -f /sql/postgresql/roles.sql -f /sql/postgresql/bank.sql -f - <<'END'
ALTER ROLE txagent PASSWORD :'password';
ALTER ROLE txagent_recovery PASSWORD :'password';
END
