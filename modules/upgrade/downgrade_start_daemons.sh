case $(systemctl is-system-running) in initializing | starting) exit 0 ;; esac
[ "$(cut -d . -f 1 /proc/uptime)" -ge 60 ] || exit 0
ceph=$(@failed_units_command@ | grep -oE '^ceph-(mon|mgr|mds|osd)@[^ ]+')
for unit in @services@ qmeventd spiceproxy pve-firewall $ceph; do
	systemctl is-active -q "$unit" && continue
	systemctl is-enabled -q "$unit" || continue
	[ "$unit" != corosync ] || [ -e /etc/corosync/corosync.conf ] || continue
	systemctl reset-failed "$unit"
	timeout -k 5 90 systemctl start "$unit" && echo "$unit"
done 2>/dev/null; true
