# Prepares the devices of an OSD. Parameters: the node, the planned PARTUUID, and those of the script that follows.
# ceph-volume would delete a partition from its table. For a foreign OSD, it would unmount our own of the same number.
node=$1 planned=$2 name=$3 serial=$4 size=$5 wipe=$6
shift 6
clear_partition() {
	pvesh set "/nodes/$node/disks/wipedisk" --disk "$1" || exit 71
	udevadm settle --timeout=30 2>/dev/null
}
dev=$(readlink -f "$name")
kind=$(lsblk -dno TYPE "$dev")
if [ "$kind" = part ]; then
	now=$(lsblk -dbnro PARTUUID,SIZE "$dev")
	serial=$(lsblk -dno SERIAL "$dev" | sed 's/^ *//; s/ *$//')
else
	now="$(lsblk -dno SERIAL "$dev" | sed 's/^ *//; s/ *$//') $(lsblk -dbnro SIZE "$dev")" planned=$serial
fi
[ "$now" = "$planned $size" ] || { echo "it is another device: '$now', planned '$planned $size'" >&2; exit 70; }
if [ "$wipe" = yes ]; then
	group=$(pvs --noheadings -o vg_name "$dev" 2>/dev/null | tr -d ' ')
	if [ -n "$group" ] && [ "$(vgs --noheadings -o pv_count "$group" | tr -d ' ')" = 1 ]; then
		for open in $(lsblk -nro TYPE,NAME "$dev" | sed -n 's/^crypt //p'); do cryptsetup close "$open"; done
		vgremove -f "$group" || exit 71
	fi
	if [ "$kind" = part ]; then
		clear_partition "$dev"
		wipe=no
	fi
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
