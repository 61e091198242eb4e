#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Installs the files of one machine in /etc/txcoord, and makes its daemons take them.  You can run it again at any time.
# txctl apply has written this script.  It contains the machine's secrets.
#
# usage: ssh root@HOST sh -s [init] <install      "init" creates the log of a replica that has never run
#
# The end of the script has the function "unpack", which writes the files.  It also sets $host, $gate_options,
# $revision, and $history with the digests of all revisions up to this one.
# The file .UNIT.start exists if the machine runs this daemon, and its content changes when the daemon needs a restart.
# shellcheck disable=SC2154
set -eu
etc=/etc/txcoord
export PATH="$PATH:/usr/sbin" TXCOORD_CONFIG=$etc/client.cfg
unset TXCOORD TXCOORD_KEY TXCOORD_KEYRING

fail () {
    echo "install: $*" >&2
    exit 1
}

put () {
    mkdir -p "$(dirname "$1")"
    printf %s "$2" >"$1"
}

setting_of () {
    sed -n "s/^    $2 = //p" "$1"
}

is_ready () {
    [ "$1" != txgate ] && txctl ready --timeout 3s -C "$(setting_of "$1.cfg" advertise)" >/dev/null 2>&1
}

# --- checks, before anything is changed

check_machine () {
    [ "$(id -u)" = 0 ] || fail "run this script as root"
    command -v txctl >/dev/null || fail "txctl is missing: install the package txcoord-tools"
    if [ ! -e $etc/.host ]; then
        [ ! -e $etc/txcoord.key ] && [ ! -e $etc/txagent.key ] ||
            fail "$etc has the key of a daemon that was set up in another way: move this directory away first"
        return
    fi
    [ "$(cat $etc/.host)" = "$host" ] || fail "this script is for another machine: for $host, not $(cat $etc/.host)"
    [ ! -e $etc/.revision ] || echo "$history" | grep -qFf $etc/.revision ||
        fail "this script does not follow from the revision that the machine has, and could bring revoked keys back." \
            "Use the latest copy of the cluster's directory. If that is lost, remove $etc/.revision"
}

check_unit () {
    systemctl cat "$1" >/dev/null 2>&1 || fail "there is no unit $1: install its package first"
    [ "$1" = txgate ] || "$1" --config "$1.cfg" --check-config >/dev/null ||
        fail "nothing was changed: correct cluster.cfg, and run txctl apply again"
}

has_log () {
    [ -n "$(find -H "$log" -maxdepth 1 -type f -size +0 2>/dev/null)" ]
}

check_log () {
    # shellcheck disable=SC2016 # The variable belongs to the configuration.
    sed -i 's|^    directory = ${CONFIG_DIR}|    directory = /var/lib/txcoord|' txcoord.cfg
    log=$(setting_of txcoord.cfg directory)
    has_log || [ "$mode" = init ] ||
        fail "$log has no log. Is its disk mounted? If this path is new, stop txcoord, and move the log there." \
            "Only if the log is lost, run txctl replace. Nothing was changed"
}

# --- files

# A daemon can read a file at any moment, so the file is replaced in one step.  Arguments: the owner, the mode, files.
replace () {
    owner=$1 permissions=$2
    shift 2
    for file; do
        install -D -m "$permissions" -o "$owner" -g "$owner" "$file" "$etc/$file.new"
        sync "$etc/$file.new"
        mv "$etc/$file.new" "$etc/$file"
    done
}

add_to_unit () {
    install -D -m 0644 /dev/null "/etc/systemd/system/$1.service.d/cluster.conf"
    cat >"/etc/systemd/system/$1.service.d/cluster.conf"
}

# Gives the log's directory to txcoord.  This user can replace a part of the path by a link, for example to /etc/cron.d.
# So root enters one directory after the other, checks where it has arrived, and changes only the one that it is in.
give_log_directory () (
    set -f
    umask 022
    cd /
    expected=
    IFS=/
    for name in $log; do
        [ -n "$name" ] || continue
        expected=$expected/$name
        [ -e "$name" ] || [ -L "$name" ] || mkdir -- "$name" || exit 1
        # A shell may compute $PWD from the path, which can have changed again.  The program pwd asks the kernel.
        cd -P "./$name" && [ "$(env pwd -P)" = "$expected" ] || exit 1
    done
    chown txcoord:txcoord . && chmod 0700 .
)

make_log_directory () {
    install -d -m 0700 -o txcoord -g txcoord /var/lib/txcoord
    runuser -u txcoord -- install -d -m 0700 "$log" 2>/dev/null || give_log_directory ||
        fail "$log does not belong to txcoord, and cannot be made, or its path has a symbolic link." \
            "If you have made this link, give the directory to txcoord yourself. Nothing was changed"
}

install_txcoord () {
    replace txcoord 0400 txcoord.key
    replace root 0644 txcoord.cfg
    printf '[Unit]\nRequiresMountsFor=%s\n' "$log" | add_to_unit txcoord
}

install_txagent () {
    for secret in txagent.key passwords/*/*; do
        [ ! -e "$secret" ] || replace txagent 0400 "$secret"
    done
    replace root 0644 txagent.cfg
}

# The unit's user exists only while txgate runs, so systemd must hand the keys over.  A gateway has no certificate only
# if the description has chosen plain text.
install_txgate () {
    if [ -e txgate.pem ]; then
        replace root 0400 txgate.key
        replace root 0644 txgate.pem
        gate_options="$gate_options --tls-cert=$etc/txgate.pem --tls-key=%d/tls-key"
        transport=LoadCredential=tls-key:$etc/txgate.key
    else
        rm -f $etc/txgate.key $etc/txgate.pem
        transport=Environment=TXCOORD_PLAIN_TEXT=1
    fi
    printf '[Service]\nLoadCredential=key:%s\n%s\nEnvironment=TXCOORD_KEY=%%d/key "CLUSTER_OPTIONS=%s"\n' \
        $etc/monitor.key "$transport" "$gate_options" | add_to_unit txgate
}

# The keyring comes last, because txctl verify takes it as proof that the machine has all files.
install_files () {
    echo "$host" >.host
    echo "${history##*,}" >.revision
    replace root 0644 .host .revision client.cfg
    replace root 0400 monitor.key
    for unit in $units; do "install_$unit"; done
    replace root 0644 keyring
    sync $etc
    systemctl daemon-reload
}

# --- daemons

remove_unit () {
    systemctl --quiet disable --now "$1"
    rm -f "$etc/$1.key" "$etc/$1.pem" "$etc/$1.cfg" "$etc/.$1".* "/etc/systemd/system/$1.service.d/cluster.conf"
    echo "$1: stopped for good"
}

# The daemon of the next machine must not stop before this one is back.  A daemon that was not ready before may need
# the other machines first.  The file .UNIT.was-ready stays after a failure, so that a second run waits again.
await_unit () {
    until=$(($(date +%s) + 120))
    while [ -e "$etc/.$1.was-ready" ] && ! is_ready "$1"; do
        [ "$(date +%s)" -lt $until ] || fail "$1 is not ready after 2 minutes. See txctl status before you go on"
        sleep 0.2
    done
    rm -f "$etc/.$1.was-ready"
}

restart_unit () {
    systemctl --quiet enable "$1"
    systemctl restart "$1" || fail "$1 does not start: see journalctl -u $1"
    replace root 0644 ".$1.start"
    await_unit "$1"
    echo "$1: started"
}

# Restarts come before reloads, because a reload can revoke the key that another daemon of this machine still uses.
activate () {
    to_reload=
    for unit in $units; do
        if cmp -s ".$unit.start" "$etc/.$unit.start" && systemctl --quiet is-active "$unit"; then
            to_reload="$to_reload $unit"
        else
            restart_unit "$unit"
        fi
    done
    for unit in $to_reload; do
        systemctl reload "$unit" || fail "$unit has not taken the new files: see journalctl -u $unit"
        await_unit "$unit"
        echo "$unit: reloaded"
    done
}

main () {
    mode=$*
    [ "$mode" = init ] || [ -z "$mode" ] || fail "usage: install [init]"
    check_machine
    umask 077
    staging=$(mktemp -d)
    trap 'rm -rf "$staging"' EXIT
    trap 'exit 1' HUP INT TERM PIPE
    cd "$staging"
    unpack

    units='' log=''
    for unit in txcoord txagent txgate; do
        [ -e .$unit.start ] || continue
        check_unit $unit
        units="$units $unit"
        if systemctl --quiet is-active $unit && is_ready $unit; then touch $etc/.$unit.was-ready; fi
    done
    if [ -e txcoord.cfg ]; then
        check_log
        make_log_directory
    fi

    for unit in txgate txagent txcoord; do
        if [ -e $etc/.$unit.start ] && [ ! -e .$unit.start ]; then remove_unit $unit; fi
    done
    install_files
    [ -z "$log" ] || has_log || runuser -u txcoord -- txcoord --config $etc/txcoord.cfg --init --log-level warning
    activate
    for directory in "$etc"/passwords/*/; do # A removed database leaves its passwords behind.
        grep -qsF "${directory#"$etc"}" $etc/txagent.cfg || rm -rf "$directory"
    done
    echo "revision $revision is installed"
}
