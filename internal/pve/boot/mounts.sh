# What was mounted in the first two minutes comes from some script of the boot.
mounted_early() {
	micros=$(systemctl show -p ActiveEnterTimestampMonotonic --value "$1" 2>/dev/null)
	[ "${micros:-0}" -gt 0 ] && [ "$micros" -lt 120000000 ]
}
# zfs can hang on a suspended pool.
zfs_answers() {
	[ -e /sys/module/zfs ] && ! grep -qs SUSPENDED /proc/spl/kstat/zfs/*/state
}
zfs_skips_at_boot() {
	zfs_answers && timeout -s KILL 2 zfs list -H -o canmount,mountpoint "$1" 2>/dev/null | grep -qE '^noauto|[[:space:]]legacy$'
}
with_host_paths() {
	printf '%s\n' "${host_paths:-}"
	grep -s '' "$@"
}
print_users() {
	printf '%s\n' "$host_paths"
	grep -E '^[a-z]|^[[:space:]]+(path|pool|content|nodes|disable|is_mountpoint)' /etc/pve/storage.cfg | sed 's/^/storage |/'
}
# Prints the mounts under storages and host paths that nothing is known to repeat at boot. autofs and Proxmox VE mount their own.
with_host_paths /etc/pve/storage.cfg /etc/fstab /proc/mounts | awk '
	function under(path, at) { return index(path "/", at "/") == 1 }
	BEGIN { paths["/var/lib/vz"] = 1 }
	$1 == "bound" { paths[$3] = 1; next }
	sub(/^\/etc\/pve\/storage.cfg:/, "") {
		if ($1 ~ /:$/) folder = $1 == "dir:" || $1 == "btrfs:"
		if ($1 ~ /^(nfs|cifs|cephfs):/) known["/mnt/pve/" $2] = 1
		if ($1 == "path" && folder) paths[$2] = 1
		if ($1 == "path" && !folder) known[$2] = 1
		next
	}
	sub(/^\/etc\/fstab:/, "") {
		sub(/\/+$/, "", $2)
		if ($1 !~ /^#/ && ($4 !~ /(^|,)noauto(,|$)/ || $4 ~ /x-systemd\.(automount|wanted-by|required-by)/)) known[$2] = 1
		next
	}
	{ sub(/^[^:]*:/, "") }
	$3 == "autofs" { automatic[$2] = 1 }
	!($2 in known) {
		for (at in automatic) if (under($2, at)) next
		for (path in paths) if (under(path, $2)) { print $2, $3 == "zfs" ? $1 : ""; next }
	}' | while read -r at dataset; do
	[ -z "$dataset" ] || zfs_skips_at_boot "$dataset" || continue
	word="($at${dataset:+|mount.* $dataset})/?([^-[:alnum:]_./]|\$)"
	units=$(grep -lsE "$word" /etc/systemd/system/*mount /etc/systemd/system/*.service)
	for unit in $units; do
		if [ "$(systemctl is-enabled "${unit##*/}" 2>/dev/null)" = enabled ]; then at=; fi
	done
	[ -n "$at" ] || continue
	if grep -hsE '^@reboot|^[^#]*mount ' /etc/rc.local /etc/crontab /etc/cron.d/* /var/spool/cron/crontabs/root |
		grep -qE "$word"; then continue; fi
	if [ -z "$units" ] && mounted_early "$at" && ! edited /etc/fstab; then continue; fi
	echo "unmounted $at"
	print_users
done
