umask 077
[ -d "${1%/*}" ] || mkdir -p "${1%/*}" || exit 1
if [ -d "$1" ]; then
	hash= run= nonce= rc=
	[ -r "$1/job" ] && read -r hash run nonce <"$1/job"
	[ -s "$1/rc" ] && read -r rc <"$1/rc"
	if [ -z "$rc" ] && running "$1" "$2"; then
		if [ "$hash" = "$3" ]; then echo "found $run $nonce"; else echo "other $run $nonce"; fi
		exit 0
	fi
	if [ -n "$rc" ] && [ "$hash" = "$3" ] && [ "$run" = "$4" ]; then
		if [ "$nonce" = "$5" ] || [ "$rc.$9" = 0.false ]; then echo "found $run $nonce"; exit 0; fi
	fi
	n=0 # its unit may be about to go
	while running "$1" "$2" && [ "$n" -lt 50 ]; do sleep 0.1; n=$((n+1)); done
	rm -rf "$1"
fi
t=$(mktemp -d "$1.XXXXXX") || exit 1
{ [ "$7" = 0 ] || cat; } >"$t/stdin" &&
	printf '%s' "$6" >"$t/start" && : >"$t/out" && : >"$t/err" && printf '%s' "$8" >"$t/name" && echo "$3 $4 $5" >"$t/job" || { rm -rf "$t"; exit 1; }
if [ "$7" != 0 ] && [ "$(wc -c <"$t/stdin")" -ne "$7" ]; then
	rm -rf "$t"
	echo "the standard input of the job arrived incomplete" >&2
	exit 1
fi
mv -T "$t" "$1" || { rm -rf "$t"; exit 1; }
if command -v systemd-run >/dev/null 2>&1; then
	systemd-run --quiet --collect --unit="$2" -p WorkingDirectory=/ /bin/sh "$1/start" || {
		if running "$1" "$2"; then echo "found $4 $5"; exit 0; fi
		rm -rf "$1"
		exit 1
	}
else
	: >"$1/plain"
	setsid nohup /bin/sh "$1/start" </dev/null >/dev/null 2>&1 &
	n=0
	while [ ! -s "$1/pid" ] && [ "$n" -lt 50 ]; do sleep 0.1; n=$((n+1)); done
fi
echo "started $4 $5"
