# run a script from standard input
umask 077
f=$(mktemp) || exit 1
trap 'rm -f "$f"' EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM
cat >"$f" || exit 1
if [ "$(wc -c <"$f")" -ne "$1" ]; then echo "the script did not arrive whole" >&2; exit 1; fi
shift
umask 022
cd "$1" || exit 1
n=$2
shift 2
rest=$(($# - n))
while [ "$n" -gt 0 ]; do set -- "$@" "$1"; shift; n=$((n - 1)); done
set -- "$@" "$f"
while [ "$rest" -gt 0 ]; do set -- "$@" "$1"; shift; rest=$((rest - 1)); done
"$@" </dev/null
