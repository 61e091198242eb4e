#!/bin/sh
# Moves 5 from PostgreSQL to MariaDB with curl and jq.
#
# usage: TXGATE=http://127.0.0.1:7480 TXGATE_KEY=... transfer.sh
#
# For a gateway on another machine, use https://, and name the cluster's ca.pem in TXCOORD_CA.
set -eu
TXGATE=${TXGATE%%,*} # the first one, if it lists several gateways

# Only a loopback address gets the key in plain text, unless TXCOORD_PLAIN_TEXT is 1.
protocols='=https'
loopback='^http://(127(\.[0-9]+){3}|localhost|\[::1\])(:[0-9]+)?(/|$)'
if [ "${TXCOORD_PLAIN_TEXT:-}" = 1 ] || printf %s "$TXGATE" | grep -Eq "$loopback"; then
    protocols='=http,https'
elif [ "${TXGATE#https://}" = "$TXGATE" ]; then
    echo "the key would cross the network in plain text: use https://, or set TXCOORD_PLAIN_TEXT=1"
    exit 1
fi

# Every request can be repeated, so curl may retry it. The key goes through a pipe: all users can read command lines.
request () {
    printf 'Authorization: Bearer %s\n' "$TXGATE_KEY" |
        curl --silent --show-error --fail-with-body --retry 5 --retry-connrefused --header @- \
            --proto "$protocols" ${TXCOORD_CA:+--cacert "$TXCOORD_CA"} --request "$1" "$2" --json "$3" --write-out '\n'
}

begun=$(request POST "$TXGATE/v1/transactions" '{"timeout": 30}') || { echo "$begun"; exit 1; }
url=$(echo "$begun" | jq --raw-output '.url // empty')

# Arguments: the statement's number and its JSON. For a database, an UPDATE that finds no row is a success.
change_one_row () {
    answer=$(request PUT "$url/statements/$1" "$2") || true
    echo "$answer"
    [ "$(echo "$answer" | jq --slurp 'last.affected')" != 1 ] || return 0
    echo "not committed: the statement has failed, or there is no such account"
    request DELETE "$url" '{}'
    exit 1
}

change_one_row 1 '{"rm": "bank_pg", "sql": "UPDATE acct SET bal = bal - $1 WHERE id = 1", "params": [5]}'
change_one_row 2 '{"rm": "bank_my", "sql": "UPDATE acct SET bal = bal + ? WHERE id = 1", "params": [5]}'
answer=$(request POST "$url/commit" '{}') || true
echo "$answer"
case $(echo "$answer" | jq --slurp --raw-output 'last.state') in
committed) ;;
rolled_back | mixed | hazard) exit 1 ;;
*) echo "${url##*/}: outcome unknown: do not repeat it, but ask txctl show"; exit 1 ;;
esac
