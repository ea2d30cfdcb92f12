# Shuts a guest down, and powers it off only if $force is 1. The HA manager always powers a VM off after its timeout, so
# it is told to ignore the guest meanwhile. $before is the HA state that is restored after a failure or a restart; it is
# empty without HA. $after is the HA state after a shutdown, or "restart". Exit status 3: the guest has not shut down.
tool=$1 sid=$2 seconds=$3 force=$4 before=$5 after=$6
id=${sid#*:}

is() { "$tool" status "$id" | grep -q "status: $1"; }

# Until the manager has dropped the service, the node's agent would start the guest again.
dropped() {
	waited=0
	until services=$(cat /etc/pve/ha/manager_status) && ! echo "$services" | grep -q "\"$sid\""; do
		waited=$((waited + 1))
		[ "$waited" -le 180 ] || { echo "the HA manager does not release $sid; look: ha-manager status" >&2; return 1; }
		sleep 1
	done
}

work() {
	[ -z "$before" ] || dropped || return 1
	is stopped || "$tool" shutdown "$id" --timeout "$seconds" --forceStop "$force" || is stopped || return 3
	[ "$after" != restart ] || "$tool" start "$id" || return 1
}

[ -z "$before" ] || ha-manager set "$sid" --state ignored || exit 1
work
status=$?
[ "$status" = 0 ] && [ "$after" != restart ] || after=$before
[ -z "$before" ] || ha-manager set "$sid" --state "$after" || exit 1
exit "$status"
