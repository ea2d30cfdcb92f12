R() {
	[ "$1" -ge "$FIRST" ] || return
	read -r UP _ </proc/uptime || exit 1
	[ "$UP" = "$SEEN" ] || yield_if_late "$1"
	READ=$2 TRIES=$3; shift 3
	printf '@@%s %s\n' "$N" "$READ"
	if "$@" 2>&1; then printf '\n@@%s rc 0\n' "$N"; else end_failed_read $? "$@"; fi
}
yield_if_late() {
	SEEN=$UP UP=$((${UP%.*} * 100 + 1${UP#*.}))
	[ $UP -le ${LATE:=$((UP + LIMIT * 10))} ] || exit $1
}
end_failed_read() {
	RC=$1; shift
	while :; do
		case $RC in
		127) case $1 in inline | sh | timeout) break ;; esac; set -- timeout --foreground $LIMIT "$@" ;;
		*) [ $TRIES -gt 1 ] && repeatable $RC "$@" || break; TRIES=$((TRIES - 1)) ;;
		esac
		printf '\n@@%s rc @repeated@\n@@%s %s\n' "$N" "$N" "$READ"
		"$@" 2>&1; RC=$?
	done
	printf '\n@@%s rc %s\n' "$N" $RC
}
