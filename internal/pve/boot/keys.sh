# Prints the encrypted ZFS datasets under storages and host paths whose key nothing is known to load at boot: locked DATASET ROOT MOUNT.
storage_datasets() {
	with_host_paths /etc/pve/storage.cfg /proc/mounts | awk '
	$1 == "bound" { paths[$3] = 1 }
	sub(/^\/etc\/pve\/storage.cfg:/, "") {
		if ($1 ~ /:$/) type = $1
		if ($1 == "pool" && type == "zfspool:") print $2
		if ($1 == "path" && type == "dir:") paths[$2] = 1
		next
	}
	sub(/^\/proc\/mounts:/, "") && $3 == "zfs" {
		for (path in paths) if (index(path "/", $2 "/") == 1) { print $1; next }
	}'
}
# The lines of enabled units, rc.local and cron's @reboot, and of the scripts that they name.
boot_commands() {
	commands=$(
		grep -hs '^ *Exec' /etc/systemd/system/*.wants/* /etc/systemd/system/*.requires/* /etc/systemd/system/*.d/*.conf \
			/run/systemd/generator/zfs-load-key*.service
		grep -hs '^@reboot' /etc/crontab /etc/cron.d/* /var/spool/cron/crontabs/root
		grep -hs '^[^#]' /etc/rc.local
	)
	printf '%s\n' "$commands"
	printf '%s\n' "$commands" | grep -oE '/[-[:alnum:]_./]+' | sort -u | while read -r file; do
		if [ -f "$file" ] && [ "$(head -c 2 "$file")" = '#!' ]; then cat "$file"; fi
	done
}
loads_key() {
	boot_commands | grep -E '^[^#]*(load-key|(zfs +mount|zpool +import).* -[a-zA-Z]*l)' | grep -v ask-password |
		grep -qE " -[a-zA-Z]*a|[\$%]|xargs|[ \"']($1|${1%%/*})([ \"';]|\$)"
}
datasets=
if zfs_answers; then datasets=$(storage_datasets); fi
# shellcheck disable=SC2086 # one word for each dataset
[ -z "$datasets" ] || timeout -s KILL 4 zfs list -H -o name,encryptionroot,keystatus,mountpoint $datasets 2>/dev/null |
	while read -r name root key at; do
		[ "$key" = available ] || continue
		# The initramfs loads the key of the root file system.
		[ "$(timeout -s KILL 2 zfs list -H -o encryptionroot / 2>/dev/null)" != "$root" ] || continue
		if mounted_early "$at" || loads_key "$root"; then continue; fi
		echo "locked $name $root $at"
		print_users
	done
