# zfs destroy -r takes snapshots and children before it meets what is busy. So what can fail and be undone comes first.
top=$1 snapshots=$2 unmounted=
shift 2
give_up() {
	printf '%s' "$unmounted" | while IFS= read -r name && IFS= read -r point; do
		zfs mount "$name" 2>/dev/null || mount -t zfs "$name" "$point"
	done
	echo "$1: nothing is destroyed" >&2
	exit 75
}
# The kernel keeps statistics of a file system while anybody has it, in whichever namespace.
open_file_system() {
	open=$(cat "/proc/spl/kstat/zfs/${top%%/*}"/objset-* 2>/dev/null | sed -n 's/^dataset_name  *[0-9]*  *//p')
	[ -n "$open" ] && zfs list -H -r -t filesystem -o name "$top" | grep -xF -e "$open"
}
cd / || exit
while [ $# -gt 0 ]; do
	said=$(zfs unmount "$1" 2>&1) || umount "$2" 2>/dev/null || give_up "$said"
	unmounted="$1
$2
$unmounted"
	shift 2
done
if open_file_system >/dev/null && sleep 3 && name=$(open_file_system); then give_up "$name is busy"; fi
said=$(zfs list -H -r -t volume -o name "$top" | while IFS= read -r name; do holders "/dev/zvol/$name"; done)
[ -z "$said" ] || give_up "$said"
# This takes all snapshots or none.
[ "$snapshots" != together ] || said=$(zfs destroy -r "$top@%" 2>&1) || give_up "$said"
exec zfs destroy -r "$top"
