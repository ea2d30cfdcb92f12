# Shuts a guest down, and powers it off only if $force is 1. The HA manager always powers a VM off after its timeout, so
# it is told to ignore the guest meanwhile. $before is the HA state that is restored after a failure or a restart; it is
# empty without HA. $after is the HA state after a shutdown, or "restart". Exit status 3: the guest has not shut down.
tool=$1 sid=$2 seconds=$3 force=$4 before=$5 after=$6
id=${sid#*:}
mark=/etc/pve/priv/pxrun-shutdown-$id # tells a later run that nobody has chosen the state ignored

is() { "$tool" status "$id" | grep -q "status: $1"; }

# Until the manager has dropped the service, the node's agent would start the guest again. A disarmed manager drops
# nothing, and its agents start nothing.
dropped() {
	waited=0
	while :; do
		case $(cat /etc/pve/ha/manager_status) in
		*'"disarm"'*) return 0 ;;
		'' | *"\"$sid\""*) ;;
		*) return 0 ;;
		esac
		waited=$((waited + 1))
		[ "$waited" -le 180 ] || { echo "the HA manager does not release $sid; look: ha-manager status" >&2; return 1; }
		sleep 1
	done
}

work() {
	[ -z "$before" ] || dropped || return 1
	is stopped || "$tool" shutdown "$id" --timeout "$seconds" --forceStop "$force" || is stopped || return 3
	[ "$after" != restart ] || start_guest "$tool" "$id" "$lock_timeout" || return 1
}

# The cluster's file system may be without quorum or locked for a moment.
hand_back() {
	[ -n "$before" ] || return 0
	for _ in 1 2 3 4 5 6; do
		ha-manager set "$sid" --state "$1" && rm -f "$mark" && return
		sleep 10
	done
	echo "HA still ignores $sid and will not recover it; apply its task again" >&2
	return 1
}

trap 'hand_back "$before"; exit 1' HUP INT TERM
if [ -n "$before" ]; then
	echo "$before $after" >"$mark" || exit 1
	ha-manager set "$sid" --state ignored || { rm -f "$mark"; exit 1; }
fi
work
status=$?
[ "$status" = 0 ] && [ "$after" != restart ] || after=$before
hand_back "$after" || exit 1
exit "$status"
