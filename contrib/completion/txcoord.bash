# Completion in bash for txctl, txsql, txcoord, txagent and txgate.
# The programs tell their own commands and options, so this file has no list of them.

_txcoord_complete () {
    local program=${1/#\~\//$HOME/} typed=$2
    if [[ ${program##*/} == txctl ]]; then
        # COMP_WORDS would have tcp://host:7400 as five words.
        local words
        read -r -a words <<<"${COMP_LINE:0:COMP_POINT}"
        [[ ${COMP_LINE:COMP_POINT-1:1} != [[:blank:]] ]] || words+=("")
        mapfile -t COMPREPLY < <("$program" __complete "${words[@]:1}" 2>/dev/null)
    elif [[ $typed == -* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$("$program" --help 2>/dev/null |
            sed -n 's/^  *\(-., \)\{0,1\}\(--[a-z-]*\).*/\2/p')" -- "$typed")
    elif [[ ${program##*/} == txcoord && $COMP_CWORD == 1 && dev == "$typed"* ]]; then
        COMPREPLY=(dev)
    fi
}

complete -o default -F _txcoord_complete txctl txsql txcoord txagent txgate
