loaded=/run/systemd/systemd-units-load
if [ -e $loaded ] && [ /etc/fstab -nt $loaded ]; then
	echo "unloaded yes"
	for unit in /run/systemd/generator/*.mount; do
		if grep -qsxF "Where=$1" "$unit"; then sed 's/=/ /' "$unit"; fi
	done
fi
kind=$(findmnt -n -o FSTYPE -M "$1" | tail -n 1)
# Only statfs is sure to reach the server of a share. On an automounter it would mount.
if [ -n "$kind" ] && [ "$kind" != autofs ] && ! timeout -k 1 5 stat -f -- "$1" >/dev/null 2>&1; then
	echo "dead yes"
	echo "real $1"
	exit
fi
echo "real $(readlink -m -- "$1")"
note "${1%/*}"
if [ -z "$kind" ]; then
	real=$1
	if bare_data_set "$1" && [ "$(zfs get -H -o value mountpoint "$2" 2>/dev/null)" != "$1" ]; then
		echo "unmounted $bare"
	fi
	# Empty folders do not count: Proxmox VE makes those of a storage on every node, and again when they are removed.
	if [ -d "$1" ]; then
		file=$({ timeout -k 1 5 find "$1/" -xdev ! -type d 2>/dev/null || ls -A "$1"; } | head -n 1)
		echo "holds ${file#"$1"/}"
	elif [ -e "$1" ]; then echo "holds $1"; fi
	own=$1
	shift 3
	for needed; do
		if unmounted "$needed" && [ "$bare" != "$own" ]; then echo "lacks $bare"; fi
	done
elif [ "$3" = absent ]; then
	echo "users $(timeout -k 1 5 fuser -m "$1" 2>/dev/null)"
else
	device=$2
	case $2 in UUID=* | LABEL=* | PARTUUID=* | PARTLABEL=*) device=$(findfs "$2") ;; esac
	mounted=$(findmnt -n -o SOURCE -M "$1" | tail -n 1)
	if [ -f "$device" ]; then device=$(losetup -n -O NAME -j "$device" | head -n 1); fi
	case $device in /*) if [ "$device" -ef "$1" ] || [ "$device" -ef "${mounted%%\[*}" ]; then echo "same yes"; fi ;; esac
fi
