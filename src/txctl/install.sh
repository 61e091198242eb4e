#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Installs this directory as /etc/txcoord, and starts its daemons with systemd.  txctl init has written it.
#
# usage: install [--init]     as root.  --init creates the log of a replica that has never run.
set -eu
cd "$(dirname "$0")"
etc=/etc/txcoord

fail () {
    echo "install: $*" >&2
    exit 1
}

# Copies a configuration, whose log moves to the unit's state directory.  A file that differs is kept.
install_configuration () {
    sed "s|^\( *directory *= *\)\${CONFIG_DIR}|\1/var/lib/$1|" "$1.cfg" >"$1.cfg.new"
    install -C --backup=numbered -m 0644 "$1.cfg.new" "$etc/$1.cfg"
    rm "$1.cfg.new"
    install -d -m 0700 -o "$1" -g "$1" "/var/lib/$1"
    install -m 0400 -o "$1" -g "$1" "$1.key" "$etc/$1.key"
}

case "$*" in
"" | --init) ;;
*) fail "usage: install [--init]" ;;
esac
[ "$(id -u)" = 0 ] || fail "run this script as root"
[ -e keyring ] || fail "keyring is a link that leads nowhere: copy the directory with scp -r, or cp -rL"
[ ! -e log ] || fail "a daemon has run in this directory: stop it, and move $PWD/log to its place in /var/lib"
units=
for unit in txcoord txagent txgate; do
    [ -e $unit.key ] || continue
    systemctl cat $unit >/dev/null 2>&1 || fail "there is no unit $unit: install its package first"
    [ ! -e $etc/$unit.key ] || cmp -s $unit.key $etc/$unit.key ||
        fail "$etc/$unit.key is another key: is this directory for another machine? To replace the key, remove it"
    units="$units $unit"
done

install -d -m 0755 $etc
install -C --backup=numbered -m 0644 keyring client.cfg $etc
if [ -e txcoord.key ]; then
    install_configuration txcoord
    [ $# = 0 ] || runuser -u txcoord -- txcoord --config $etc/txcoord.cfg --init --log-level warning
fi
if [ -e txagent.key ]; then
    install_configuration txagent
    for directory in passwords/*; do
        install -d -m 0700 -o txagent -g txagent $etc/passwords "$etc/$directory"
        install -C --backup=numbered -m 0400 -o txagent -g txagent "$directory"/* "$etc/$directory"
    done
fi
if [ -e txgate.key ]; then
    # The unit's user exists only while txgate runs, so systemd must hand the key over.
    install -m 0400 txgate.key $etc
    install -d /etc/systemd/system/txgate.service.d
    printf '[Service]\nLoadCredential=key:%s\nEnvironment=TXCOORD_KEY=%%d/key\n' $etc/txgate.key \
        >/etc/systemd/system/txgate.service.d/key.conf
    chmod 0644 /etc/systemd/system/txgate.service.d/key.conf
    systemctl daemon-reload
fi

for unit in $units; do
    systemctl --quiet enable "$unit"
    systemctl restart "$unit" || fail "$unit does not start: see journalctl -u $unit"
done
echo "installed in $etc, and started:$units"
