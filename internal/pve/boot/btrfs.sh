for fs in /sys/fs/btrfs/*-*; do
	[ -d "$fs/devinfo" ] || continue
	echo "btrfs ${fs##*/}"
	cat "$fs"/devinfo/*/missing | sed "s/^/${fs##*/}:missing /"
	# Linux 6.12 sets "missing" only during the mount. A disk that disappears later leaves a dangling link.
	for link in "$fs"/devices/*; do
		echo "${fs##*/}:device ${link##*/}"
		[ -e "$link" ] || continue
		grep -qsxE 'offline|transport-offline|dead' "$link/device/state" "$link/../device/state" ||
			echo "${fs##*/}:working ${link##*/}"
	done
	has_btrfs=yes
done
if [ -n "${has_btrfs:-}" ]; then
	awk '$3 == "btrfs" { print $1, $2 }' /proc/mounts | while read -r device at; do
		device=$(readlink -f "$device")
		printf 'btrfs-mount %s %s\n' "$at" "${device##*/}"
	done
	[ ! -f /etc/fstab ] || awk 'NF > 2 && $1 !~ /^#/ && $4 !~ /(^|,)(noauto|nofail|_netdev|x-systemd.automount)(,|$)/ {
		print "required-mount", $2 }' /etc/fstab
fi
