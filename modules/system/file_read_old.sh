[ -f "$1" ] || exit 0
p=$1 d=$1 LC_ALL=C
while [ "${d#/}" != "$d" ] && [ ! -L "$d" ]; do d=${d%/*}; done
[ -z "$d" ] || p=$(readlink -f -- "$1") || exit
text=$2 d=$p marked=
for name in "$1" "$p" "${p%.pxrun~}"; do mark_of "$name"; if [ -e "$mark" ] || [ -e "$own" ]; then marked=1; fi; done
set --
while [ -n "$d" ]; do set -- "$@" "$d"; d=${d%/*}; done
modes=$(stat -c %a "$@") || exit
if [ -n "$marked" ]; then modes=secret; fi
printf '%s\n' "$p" && echo $modes && if [ "$text" = yes ]; then exec cat "$p"; fi
