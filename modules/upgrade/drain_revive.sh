eval "$start_function"
exec 7>&1 # Reports must reach pxrun at once, even if a caller captures the output.
since= later_entries=
# find_node sets at to the guest's node. It fails if the list of guests cannot be read.
find_node() {
	at=
	list=$(timeout -k 1 10 cat /etc/pve/.vmlist) || return 1
	at=$(printf '%s\n' "$list" | sed -n "s/^\"$id\": *{ *\"node\": *\"\([^\"]*\)\".*/\1/p")
}
# locate sets at and status: where the guest is, and how. A guest that was removed is "gone".
locate() {
	status=unknown
	find_node || return 0
	[ -n "$at" ] || { status=gone; return 0; }
	status=$(on "$at" "$tool status $id" 2>/dev/null | sed -n 's/^status: //p')
	status=${status:-unknown}
	[ "$status" != running ] || report_guest "$sid" "$at" >&7
}
# down TEXT [STATUS] ends revive with a failure.
down() {
	cause="${sid%:*} $id ran before, and $1"
	[ "$status" != stopped ] || report_guest "$sid" "$at" "$cause" >&7
	echo "$cause" >&2
	exit "${2:-1}"
}
in_backup() { grep -qs '^lock: backup' "/etc/pve/nodes/$at"/*/"$id.conf"; }
within() {
	rounds=$(($1 / 2))
	shift
	until "$@"; do
		rounds=$((rounds - 1))
		[ "$rounds" -gt 0 ] || return 1
		[ $((rounds % 10)) != 5 ] || report_later_guests
		sleep 2
	done
}
service_has() { read_file /etc/pve/ha/manager_status | tr -d ' \n' | grep -q "\"$sid\":{[^}]*\"$1\":\"$2\""; }
rests_at_home() { service_has node "$home" && service_has state stopped; }
ha_failed() { read_file /etc/pve/ha/manager_status | tr -d ' \n' | grep -q "\"$sid\":{[^}]*\"failed_nodes\""; }
# start_has_failed tests whether the guest's last start task has failed within a minute. The HA status shows a failure
# only after the last attempt on a node.
start_has_failed() {
	on "$at" "grep -aE ':(qm|vz)start:$id:' /var/log/pve/tasks/index | tail -n 1" 2>/dev/null | {
		read -r _ end result || exit 1
		case $result in '' | OK | WARNINGS*) exit 1 ;; esac
		[ $(($(date +%s) - 0x$end)) -lt 60 ]
	}
}
ha_done() {
	locate
	if [ "$status" = stopped ] && { ha_failed || start_has_failed; }; then
		report_guest "$sid" "$at" "the HA manager has failed to start the guest" >&7
	fi
	[ "$status" = running ] || service_has state error || [ "$(ha_state "$sid")" != started ]
}
# report_later_guests reports the failed HA starts of the guests that revive_all has not reached yet.
report_later_guests() (
	for later in $later_entries; do
		sid=${later%=*}
		id=${sid#*:} tool=qm
		[ "${sid%:*}" = vm ] || tool=pct
		[ "$(ha_state "$sid")" = started ] || continue
		find_node || break
		if ha_failed || start_has_failed; then ha_done; fi
	done
	exit 0
)
# Only "disabled" ends the state error. The note tells a later attempt that no person has asked for that.
by_ha() {
	note=@stopped@$sid
	if [ "$managed" = started ] && in_backup && on "$at" "$start_function is_held $tool $id"; then
		down "cannot start until its backup ends" "$locked"
	fi
	within 300 ha_done
	[ "$status" != running ] || return 0
	if service_has state error && [ "$(ha_state "$sid")" = started ]; then
		on "$home" "date +%s >'$note'" && ha_manager set "$sid" --state disabled
	fi
	if [ "$(ha_state "$sid")" = disabled ] && on "$home" "test -e '$note'"; then
		within 120 service_has state stopped
		rests_at_home || { ha_manager migrate "$sid" "$home" && within 600 rests_at_home; }
		ha_manager set "$sid" --state started || down "is disabled in HA: ha-manager set $sid --state started"
		on "$home" "rm -f '$note'"
		within 300 ha_done
	fi
	[ "$status" = running ] || [ "$(ha_state "$sid")" != started ] ||
		down "the HA manager does not get it to run on $at (look: ha-manager status)"
}
order_on() { tasks=$(on "$1" "$(tasks_of "$id" "${since:-0}")") && printf '%s\n' "$tasks" | last_order "$id" "${since:-0}"; }
wanted_stopped() {
	[ -n "$since" ] || since=$(on "$home" "cat @ledger@" 2>/dev/null | sed -n 's/.*"since":\([0-9]*\).*/\1/p')
	order=$(order_on "$at") || down "does not run on $at, whose tasks cannot be read"
	case $order in start) return 1 ;; stop*) return 0 ;; esac
	[ "$at" = "$home" ] || [ "$at" = "$away" ] || return 0
	[ "$(order_on "$home")" = stop-and-move ] || [ "$(order_on "$away")" = stop-and-move ]
}
# revive SID HOME TARGET
revive() (
	sid=$1 id=${1#*:} home=$2 away=${3:-$2} tool=qm
	[ "${sid%:*}" = vm ] || tool=pct
	locate
	if [ "$status" = prelaunch ] && on "$at" "qm config $id" | grep -q '^lock: backup'; then status=stopped; fi
	case $status in running | paused | suspended | prelaunch | *-error | gone) exit 0 ;; esac
	[ -n "$at" ] || down "/etc/pve does not say where it is"
	managed=$(ha_state "$sid") || down "its HA state cannot be read"
	if [ "${managed:-ignored}" != ignored ]; then by_ha; exit; fi
	[ "$status" = stopped ] || down "its status on $at is $status (look: $tool status $id)"
	if wanted_stopped; then echo "@caveat@$id was stopped on purpose, and stays so on $at"; exit 0; fi
	if [ "$at" = "$away" ] && [ "$at" != "$home" ] && ! in_backup; then
		on "$at" "systemd-run --quiet --collect --wait --unit=pxrun-back-$id $tool migrate $id '$home'" 7200 >/dev/null 2>&1
		locate
	fi
	said=$(on "$at" "$start_function start_guest $tool $id" 300 2>&1 >/dev/null 7>&-)
	[ $? = "$locked" ] && failure=$locked || failure=1
	locate
	[ "$status" = running ] || down "does not start on $at: $(printf '%s\n' "$said" | tail -n 1)" "$failure"
	[ "$at" = "$home" ] || echo "@caveat@$id was started on $at, and stays there"
)
