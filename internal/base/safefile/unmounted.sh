mountinfo=/proc/self/mountinfo
unmounted() { bare_path "$1" || bare_origin; }
# A bind mount shows the disk beneath a mount point, and may go on doing so when that is mounted.
bare_origin() {
	case $real/ in /etc/* | /boot/* | /run/* | /usr/* | /var/lib/pxrun/*) return 1 ;; esac
	from=$(origin 2>/dev/null) || return
	case $from in
	covered*) bare=${from#covered } ;;
	/*) bare=$(bare_path "$from" && printf '%s\n' "$bare") ;;
	*) return 1 ;;
	esac
}
origin() {
	awk -v dir="$real" '
	function plain(name) { gsub(/\\040/, " ", name); return (name == "/" ? "" : name) }
	function within(name, top) { return (index(name "/", top "/") == 1) }
	function holder(name, i, found) {
		for (i = 1; i <= NR; i++) if (within(name, point[i]) && length(point[i]) >= length(point[found])) found = i
		return found
	}
	{ disk[NR] = $3 " " $(NF - 1); root[NR] = plain($4); point[NR] = plain($5); kind[NR] = $(NF - 2) }
	END {
		bind = holder(dir)
		for (first = 1; first < bind; first++) if (disk[first] == disk[bind] && within(root[bind], root[first])) break
		if (first >= bind) exit
		dir = point[first] substr(root[bind], length(root[first]) + 1) substr(dir, length(point[bind]) + 1)
		cover = holder(dir)
		if (disk[cover] == disk[bind]) print dir
		else if (kind[cover] == "zfs") print "covered " point[cover] " (as the bind mount " point[bind] " shows it)"
	}' "$mountinfo"
}
bare_path() {
	real=$1 at=$1
	while [ "${at#/}" != "$at" ] && [ ! -L "$at" ]; do at=${at%/*}; done
	case $1/ in *//* | */./* | */../*) at=/ ;; esac
	[ -z "$at" ] || real=$(readlink -m -- "$1" 2>/dev/null || readlink -f -- "$1") || real=$1
	! bare_data_set "$1" || return 0
	set --
	# A stock fstab and a path without links start no program.
	[ ! -r /etc/fstab ] || while read -r from at _ || [ -n "$at" ]; do
		case $at in *\\*) at=$(printf '%s\n' "$at" | sed 's/\\040/ /g; s/\\011/	/g; s/\\134/\\/g') ;; esac
		case $from:$at in '#'* | *:/ | *:/proc) ;; *:/boot/efi) ! bare_above "$at" || return 0 ;; *:/*) set -- "$@" "$at" ;; esac
	done </etc/fstab
	for from in /etc/systemd/system/*.mount /run/systemd/system/*.mount; do
		[ ! -r "$from" ] || while IFS='= ' read -r key at || [ -n "$at" ]; do
			[ "$key" != Where ] || set -- "$@" "$at"
		done <"$from"
	done
	# The system's own folders do not wait for pmxcfs: they are where it is repaired.
	case $real/ in /etc/* | /boot/* | /run/* | /usr/* | /var/lib/pxrun/*) ;; *)
		if [ -d /var/lib/pve-cluster ] || [ -d /etc/pve ]; then
			from=${real#/mnt/pve/}
			at=$(storage_mounts 2>/dev/null) || at=/mnt/pve/${from%%/*}
			[ "$at" = /mnt/pve/ ] || set -- "$@" $at
		fi
	esac
	for at in /etc/pve "$@"; do ! bare_above "$at" || return 0; done
	# Another share may be dead, so no link is looked for below it.
	[ $# -eq 0 ] || [ ! -r /proc/mounts ] || while read -r _ from key _; do
		case $key in fuse.*) ;; *) is_share "$key" || continue ;; esac
		case $real/ in "$from"/*) continue ;; esac
		for at; do
			shift
			case $at/ in "$from"/*) ;; *) set -- "$@" "$at" ;; esac
		done
	done </proc/mounts
	[ $# -gt 0 ] || return 1
	at=$(timeout 5 readlink -m -- "$@" | while read -r at; do ! bare_above "$at" || echo "$at"; done)
	bare=${at%%"
"*}
	[ -n "$bare" ]
}
bare_above() {
	bare=${1%/}
	case $real/ in "$bare"/*) [ -n "$bare" ] && ! mountpoint -q -- "$bare" ;; *) false ;; esac
}
storage_mounts() {
	read -r node </proc/sys/kernel/hostname
	timeout 5 awk -v node="${node%%.*}" '
	function end() {
		if (v["nodes"] != "" && !index("," v["nodes"] ",", "," node ",")) return
		if (type ~ /^(nfs|cifs|cephfs|glusterfs):/) print (v["path"] != "" ? v["path"] : "/mnt/pve/" id)
		else if (v["is_mountpoint"] ~ /^\//) print v["is_mountpoint"]
		else if (tolower(v["is_mountpoint"]) ~ /^(1|on|yes|true)$/) print v["path"]
		else if (v["mountpoint"] ~ /^\//) print v["mountpoint"]
	}
	/^[a-z]+:/ { end(); split("", v); type = $1; id = $2; next }
	{ v[$1] = $2 }
	END { end() }' /etc/pve/storage.cfg
}
has_zfs() { [ -e /sys/module/zfs ]; }
data_sets() { list_zfs 30 filesystem mounted,canmount,keystatus,mountpoint; }
key_locations() { list_zfs "$1" filesystem,volume name,keylocation; }
list_zfs() (
	seconds=$1 types=$2 columns=$3
	PATH=$PATH:/usr/sbin:/sbin
	has_zfs && command -v zfs >/dev/null || exit 0
	set --
	# A question to a suspended pool may never return.
	for from in /proc/spl/kstat/zfs/*/state; do
		[ -r "$from" ] && read -r key <"$from" && [ "$key" != SUSPENDED ] || continue
		from=${from%/state}
		set -- "$@" "${from##*/}"
	done
	[ $# -gt 0 ] || [ ! -d /proc/spl/kstat/zfs ] || exit 0
	timeout -s KILL "$seconds" zfs list -H -r -t "$types" -o "$columns" "$@" 2>/dev/null </dev/null
	[ $? -lt 124 ]
)
no_files() { [ -z "$(find "$1" -xdev ! -type d 2>/dev/null | head -n 1)" ]; }
# Of a pool that is not imported only the name is known, which is its usual mount point.
bare_pool() {
	bare=${real#/}
	bare=/${bare%%/*}
	[ -b "/dev/disk/by-label$bare" ] && [ ! -d "/proc/spl/kstat/zfs$bare" ] || return
	case $(lsblk -dnro KNAME,FSTYPE "/dev/disk/by-label$bare") in zd*) return 1 ;; *zfs_member) ;; *) return 1 ;; esac
	! grep -q " ${bare}[ /]" /proc/mounts && no_files "$bare"
}
bare_data_set() {
	has_zfs || return
	case $real/ in /etc/ | /etc/pve/* | /run/* | /var/lib/pxrun/*) return 1 ;; esac
	! bare_pool || return 0
	if ! from=$(data_sets); then
		bare="$real (zfs list does not answer)"
		case $real/ in /etc/* | /boot/* | /usr/*) return 1 ;; *) return 0 ;; esac
	fi
	case $from in *'no	'*) ;; *) return 1 ;; esac
	bare=$(printf '%s\n' "$from" | while IFS='	' read -r mounted can key point; do
		case $mounted:$can:$point in no:on:/?* | no:noauto:/?*) ;; *) continue ;; esac
		case $real/$1/ in */"${point##*/}"/*) point=$(readlink -m -- "$point") ;; esac
		case $real/ in "$point"/*) ;; *) continue ;; esac
		at=$real
		while [ ${#at} -ge ${#point} ] && ! mountpoint -q -- "$at"; do at=${at%/*}; done
		[ ${#at} -lt ${#point} ] || continue
		# A backup or a second system has the mount points of the original, and is not meant to be mounted.
		[ "$can:$key" != noauto:- ] || no_files "$point" || continue
		printf '%s\n' "$point"
		break
	done)
	[ -n "$bare" ]
}
