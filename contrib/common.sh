# SPDX-License-Identifier: Apache-2.0
# What the scripts dev, demo, check and packages share.  They source this file.
top=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)

# contrib/packages makes the virtual environment, unless the user names a Python that has the libraries.
venv=$top/.venv
export PYTHON=${PYTHON:-$venv/bin/python3}
export PATH=${PYTHON%/*}:$PATH:/usr/sbin
export PYTHONDONTWRITEBYTECODE=1
# libtool is a shell script that runs for each file and each link.  With dash, a link takes a third less.
export CONFIG_SHELL=${CONFIG_SHELL:-$(command -v dash || command -v sh)}

# Prints the comment at the top of the script.
print_usage () {
    sed -n '3,/^set /s/^# \?//p' "$0"
}

fail () {
    echo "contrib/${0##*/}: $1" >&2
    exit "${2:-1}"
}

# Runs a command with its output in the file $log.  Shows the compiler's progress, and after a failure the log's end.
logged () {
    local count=0 line
    "$@" 2>&1 </dev/null | tee "$log" | while IFS= read -r line; do
        [[ $line != "  CC  "* ]] || ((++count % 50)) || echo "    $count files compiled"
    done || { tail -n 40 "$log" >&2; fail "the build has failed; its output is in $log"; }
}

# The scripts call this before they install packages, which takes minutes.
check_tree () {
    [[ ! -e $top/config.status ]] ||
        fail "this script builds in a directory of its own, so first run 'make distclean' in $top"
    [[ $top != *[[:space:]]* ]] || fail "make cannot build below a path with blanks: move $top"
}

# usage: build DIRECTORY TARGETS [ARGUMENT OF CONFIGURE...]
build () (
    local directory=$1 targets=$2 log=$1/build.log
    shift 2
    check_tree
    echo "building in ${directory#"$PWD/"}"
    mkdir -p "$directory"
    cd "$directory"
    if [[ ! -e $top/Makefile.in || -n $(find "$top" -path "$top/build*" -prune -o \
        \( -name '*.mk' -o -name '*.a[cm]' \) -newer "$top/Makefile.in" -print -quit) ]]; then
        logged "$top/bootstrap"
    fi
    # configure runs again if it has missed a package that may be installed now.
    if [[ $top/configure -nt Makefile || /var/lib/dpkg/status -nt Makefile ]] ||
        { [[ ! -e /var/lib/dpkg/status ]] && grep -qs 'WARNING: some parts' config.log; }; then
        logged "$top/configure" "$@"
        sed -n '/WARNING: some parts/,$p' "$log" >&2
    fi
    for target in $targets; do
        logged make -j"$(nproc)" "$target"
    done
)

# contrib/dev and contrib/demo share this build.  Its prefix is build-dev, so it installs nothing into the system.
build_dev () {
    build "$top/build-dev/objects" "$1" --prefix="$top/build-dev" --sbindir="$top/build-dev/bin" \
        --libdir="$top/build-dev/lib"
}
