#!/bin/sh
# Moves 5 from PostgreSQL to MariaDB with curl and jq.
#
# usage: TXGATE=http://127.0.0.1:7480 TXGATE_KEY=... transfer.sh
set -eu

# Every request can be repeated, so curl may retry it. The key goes through a pipe: all users can read command lines.
request () {
    printf 'Authorization: Bearer %s\n' "$TXGATE_KEY" |
        curl --silent --show-error --fail-with-body --retry 5 --retry-connrefused --header @- \
            --request "$1" "$2" --json "$3" --write-out '\n'
}

begun=$(request POST "$TXGATE/v1/transactions" '{"timeout": 30}') || { echo "$begun"; exit 1; }
url=$(echo "$begun" | jq --raw-output '.url // empty')
request PUT "$url/statements/1" '{"rm": "bank_pg", "sql": "UPDATE acct SET bal = bal - $1 WHERE id = 1", "params": [5]}'
request PUT "$url/statements/2" '{"rm": "bank_my", "sql": "UPDATE acct SET bal = bal + ? WHERE id = 1", "params": [5]}'
request POST "$url/commit" '{}'
