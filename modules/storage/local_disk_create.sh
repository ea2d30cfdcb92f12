# create a pool on the disks that were planned
cd / || exit 1
list=
while [ "$1" != -- ]; do
dev=$(readlink -f "$1"); serial=$2; size=$3; shift 3
@same_disk@
now=$(blkid -p -s TYPE -o value "$dev")
case "$?:$now" in 0:|2:) ;; *) echo "$dev is not empty: ${now:-blkid failed}; run udevadm trigger $dev and plan again" >&2; exit 70;; esac
list="$list,$dev"
done
shift
exec "$@" "${list#,}"
