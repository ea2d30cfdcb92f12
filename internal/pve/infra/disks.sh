# Locates the targets of the node's iSCSI and NVMe sessions, and prints what is on their disks: disk ADDRESS TYPE NAME.
# It reads only sysfs and udev's database, so a dead target cannot block it. Without a session it starts no process.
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
	done
done
for file in /sys/class/nvme/nvme*/address; do
	[ -e "$file" ] && read -r portal <"$file" || continue
	case $portal in traddr=*,trsvcid=*) portal=${portal#traddr=} ;; *) continue ;; esac
	for disk in "${file%/*}"/nvme*n*; do
		disk=${disk##*/}
		case $disk in *c*) disk=${disk%c*}n${disk##*n} ;; esac # nvme1c2n1 is one path of nvme1n1
		add_disk "${portal%%,*}" "$disk"
	done
done
for portal in $targets; do
	locate target "$portal"
done
[ -z "$targets" ] || while read -r source point filesystem _; do
	case $filesystem:$source in zfs:* | *:/dev/*) printf '%s\n' "mounted $source $point" ;; esac
done </proc/mounts
