# Prints the services that a node needs and that the next boot does not start. A disabled unit still starts if an
# enabled one wants it, as pve-cluster wants corosync.
read -r node </proc/sys/kernel/hostname
systemctl show -p Id,ActiveState,UnitFileState,WantedBy,RequiredBy,TriggeredBy @services@ corosync-qdevice chrony \
	multipathd frr openvswitch-switch ceph-mon.target ceph-osd.target "ceph-mon@${node%%.*}" 2>/dev/null | awk -F= '
	function report() {
		needed = active == "active" || id ~ /^(pve-cluster|pvedaemon|pvestatd)\./
		if (needed && state ~ /^(disabled|masked|enabled-runtime)$/) print id, state, by
		id = state = by = ""
	}
	$1 == "Id" { id = $2 }
	$1 == "ActiveState" { active = $2 }
	$1 == "UnitFileState" { state = $2 }
	$1 ~ /By$/ { by = by " " $2 }
	!NF { report() }
	END { report() }' | while read -r id state by; do
	[ "$state" = masked ] || for other in $by; do
		case $other in *.target | ceph-*) continue ;; esac
		if [ "$(systemctl is-enabled "$other" 2>/dev/null)" = enabled ]; then state=; fi
	done
	[ -z "$state" ] || echo "unstarted ${id%.service} $state"
done
