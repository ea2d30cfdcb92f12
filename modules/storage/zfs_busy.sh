# Only the texts of links are read: fuser would wait for each dead share.
holders() {
	at=$(readlink -m -- "$1")
	if [ -b "$at" ] && perl -e 'use Fcntl; exit(sysopen(F, $ARGV[0], O_RDONLY | O_EXCL) || !$!{EBUSY})' "$at"; then
		echo "$1 is mounted, or held by the kernel"
	fi
	if [ -n "${2-}" ]; then
		find /proc/[0-9]*/fd -maxdepth 1 -type l -perm -200 -printf '%p %l\n'
	else
		find /proc/[0-9]*/cwd /proc/[0-9]*/root /proc/[0-9]*/fd /proc/[0-9]*/map_files -maxdepth 1 -type l -printf '%p %l\n'
		grep -H / /sys/block/loop*/loop/backing_file | sed 's/:/ /; s,^/sys,,'
	fi 2>/dev/null | awk -v at="$at" '
	{ file = substr($0, length($1) + 2) "/"; split($1, by, "/") }
	at ~ /^\/dev\// { sub(/p[0-9]+\/$/, "/", file) }
	index(file, at "/") == 1 && !seen[by[3]]++ { print by[3] }' | while read -r id; do
		case $id in loop*) echo "/dev/$id uses $1" && continue ;; esac
		# In a container, the same path is another place.
		[ -b "$at" ] || [ "/proc/$id/root$at" -ef "$at" ] ||
			[ "$(readlink "/proc/$id/ns/mnt")" = "$(readlink /proc/self/ns/mnt)" ] || continue
		echo "process $id ($(cat "/proc/$id/comm" 2>/dev/null)) uses $1"
	done | head -n 5
}
volume_holders() {
	holders "$1"
	for device in "$1"@*; do [ ! -e "$device" ] || holders "$device"; done
}
elsewhere() {
	own=$(cut -d ' ' -f 1 /proc/self/mountinfo | tr '\n' ' ')
	grep -sHF ' - zfs ' /proc/[0-9]*/mountinfo | awk -v name="$1" -v at="$2" -v own=" $own" '
	{ source = $(NF - 1); point = $5; gsub(/\\040/, " ", source); gsub(/\\040/, " ", point); split($1, by, "[/:]") }
	source != name || seen[point]  { next }
	point == at && ($7 != "-" || index(own, " " by[5] " ")) { next }
	{ seen[point] = 1; print "process " by[3] " has " name " mounted on " point }'
}
