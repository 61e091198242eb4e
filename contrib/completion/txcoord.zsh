#compdef txctl txsql txcoord txagent txgate
# Completion in zsh.  The programs tell their own commands and options, so this file has no list of them.

local program=${words[1]/#\~\//$HOME/}
local -a found
if [[ $service == txctl ]]; then
    found=(${(f)"$($program __complete "${(@)words[2,CURRENT]}" 2>/dev/null)"})
elif [[ $PREFIX == -* ]]; then
    found=(${(f)"$($program --help 2>/dev/null | sed -n 's/^  *\(-., \)\{0,1\}\(--[a-z-]*\).*/\2/p')"})
elif [[ $service == txcoord && $CURRENT == 2 ]]; then
    found=(dev)
fi
compadd -a found || _files
