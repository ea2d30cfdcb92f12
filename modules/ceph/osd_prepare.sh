# Prepares the partitions of an OSD. Parameters: the node, the planned PARTUUID, and those of the script that follows.
# ceph-volume is never asked to destroy a partition: it would delete it from the table.
node=$1 planned=$2 name=$3 serial=$4 size=$5 wipe=$6
shift 6
clear_partition() {
	pvesh set "/nodes/$node/disks/wipedisk" --disk "$1" || exit 71
	udevadm settle --timeout=30 2>/dev/null
}
dev=$(readlink -f "$name")
if [ "$(lsblk -dno TYPE "$dev")" = part ]; then
	now=$(lsblk -dbnro PARTUUID,SIZE "$dev")
	[ "$now" = "$planned $size" ] || { echo "it is another partition: '$now', planned '$planned $size'" >&2; exit 70; }
	if [ "$wipe" = yes ]; then
		group=$(pvs --noheadings -o vg_name "$dev" 2>/dev/null | tr -d ' ')
		if [ -n "$group" ] && [ "$(vgs --noheadings -o pv_count "$group" | tr -d ' ')" != 1 ]; then
			echo "the volume group $group has other devices" >&2
			exit 70
		fi
		case $group in
		'') ;;
		ceph-*) # ceph-volume closes what is encrypted
			for volume in $(lvs --noheadings -o lv_name "$group"); do
				ceph-volume lvm zap --destroy "/dev/$group/$volume" || exit 71
			done
			;;
		*) vgremove -f "$group" || exit 71 ;;
		esac
		clear_partition "$dev"
	fi
	serial=$(lsblk -dno SERIAL "$dev" | sed 's/^ *//; s/ *$//') wipe=no
fi
# A removed OSD leaves an empty partition of the type LVM, which Proxmox VE counts as used.
for dev in "$name" "$1" "$2"; do
	[ -n "$dev" ] || continue
	dev=$(readlink -f "$dev")
	[ "$(lsblk -dno PARTTYPE "$dev")" = e6d6d379-f507-44c2-a23c-238f2a3df928 ] || continue
	now=$(blkid -p -s TYPE -o value "$dev")
	case "$?:$now$(lsblk -dno FSTYPE "$dev")" in 0: | 2:) clear_partition "$dev" ;; esac
done
set -- "$name" "$serial" "$size" "$wipe" "$@"
