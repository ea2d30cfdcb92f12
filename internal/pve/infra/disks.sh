# Locates the targets of the node's iSCSI and NVMe sessions, and prints what is on their disks: disk ADDRESS TYPE NAME.
# It repeats a disk with the address "manual" if nothing logs in to its target after a boot.
# It reads only sysfs, udev's database and configuration files, so a dead target cannot block it. Without a session it starts no process.
describe_disk() {
	[ -e "$2/dev" ] || return 0
	uuid= filesystem= label=
	[ ! -e "$2/dm/uuid" ] || read -r uuid <"$2/dm/uuid"
	case $uuid in
	LVM-*) read -r name <"$2/dm/name" && printf '%s\n' "disk $1 volume $name" ;;
	*)
		printf '%s\n' "disk $1 device ${2##*/}"
		read -r number <"$2/dev"
		[ ! -e "/run/udev/data/b$number" ] || while read -r line; do
			case $line in
			S:*) printf '%s\n' "disk $1 device ${line#S:}" ;;
			E:ID_FS_TYPE=*) filesystem=${line#*=} ;;
			E:ID_FS_LABEL=*) label=${line#*=} ;;
			esac
		done <"/run/udev/data/b$number"
		[ "$filesystem" != zfs_member ] || printf '%s\n' "disk $1 pool $label"
		;;
	esac
	for above in "$2"/holders/* "$2/${2##*/}"*; do
		describe_disk "$1" "/sys/class/block/${above##*/}"
	done
}
# has_line PATTERN FILE... ignores comments.
has_line() {
	pattern=$1
	shift
	for config in "$@"; do
		[ ! -f "$config" ] || while read -r line || [ -n "$line" ]; do
			case "$line " in '#'*) ;; $pattern) return 0 ;; esac
		done <"$config"
	done
	return 1
}
# logs_in_at_boot SESSION. A target's record is a file, or a folder with a file for each interface.
logs_in_at_boot() {
	[ -e "$1/targetname" ] && read -r iqn <"$1/targetname" || return 0
	for records in "/etc/iscsi/nodes/$iqn" "/var/lib/iscsi/nodes/$iqn"; do
		has_line 'node*.startup = automatic ' "$records"/* "$records"/*/* && return 0
	done
	[ -e /etc/iscsi/iscsi.initramfs ] || has_line "target*$iqn " /etc/pve/storage.cfg
}
# connects_at_boot CONTROLLER tests whether the boot connects to any address of the controller's NVMe subsystem.
# Only a discovery could tell what an entry with another address announces, so such an entry does not count.
connects_at_boot() {
	set -- "$1" /etc/systemd/system/*.wants/nvmf-autoconnect.service
	[ -e "$1/subsysnqn" ] && read -r subsystem <"$1/subsysnqn" || return 1
	has_line "subsysnqn*$subsystem " /etc/pve/storage.cfg && return 0
	[ -e "$2" ] || return 1
	for controller in /sys/class/nvme/nvme*; do
		has_line "$subsystem " "$controller/subsysnqn" && read -r remote <"$controller/address" || continue
		remote=${remote#traddr=}
		has_line "*[!0-9.:]${remote%%,*}[!0-9a-f.:]*" /etc/nvme/discovery.conf /etc/nvme/config.json && return 0
	done
	return 1
}
targets=
add_disk() {
	case "$targets " in *" $1 "*) ;; *) targets="$targets $1" ;; esac
	describe_disk "$1" "/sys/class/block/$2"
}
for file in /sys/class/iscsi_connection/connection*/persistent_address; do
	[ -e "$file" ] && read -r portal <"$file" || continue
	session=${file##*/connection}
	for disk in "/sys/class/iscsi_session/session${session%%:*}"/device/target*/*/block/*; do
		add_disk "$portal" "${disk##*/}"
		logs_in_at_boot "${disk%%/device/*}" || describe_disk manual "/sys/class/block/${disk##*/}"
	done
done
for file in /sys/class/nvme/nvme*/address; do
	[ -e "$file" ] && read -r portal <"$file" || continue
	case $portal in traddr=*,trsvcid=*) portal=${portal#traddr=} ;; *) continue ;; esac
	for disk in "${file%/*}"/nvme*n*; do
		disk=${disk##*/}
		case $disk in *c*) disk=${disk%c*}n${disk##*n} ;; esac # nvme1c2n1 is one path of nvme1n1
		add_disk "${portal%%,*}" "$disk"
		connects_at_boot "${file%/*}" || describe_disk manual "/sys/class/block/$disk"
	done
done
for portal in $targets; do
	locate target "$portal"
done
[ -z "$targets" ] || while read -r source point filesystem _; do
	case $filesystem:$source in zfs:* | *:/dev/*) printf '%s\n' "mounted $source $point" ;; esac
done </proc/mounts
