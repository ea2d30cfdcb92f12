N=; read -r N 2>/dev/null </proc/sys/kernel/random/uuid
[ -n "$N" ] || N=$(date +%s%N)
LC_ALL=C LAUNCH=; export LC_ALL
c() {
	printf '@@%s %s\n' "$N" "$1"; shift
	timeout -s KILL "$@" 2>&1 </dev/null; e=$?
	printf '\n@@%s rc %s\n' "$N" $e
	[ $e != 137 ] || exit $e
}
w() {
	t=$1 s=$2 e=150; shift 2
	while [ $e -ge 150 ] && [ $e -lt 250 ]; do
		$LAUNCH timeout -s KILL "$t" sh -c "$s" sh "$N" "$t" $e "$@" </dev/null; e=$?
	done
	[ $e = 250 ] || exit $e
}
