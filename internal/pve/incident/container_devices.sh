tab=$(printf '\t')
grep -sHE '^(\[|lxc\.mount\.entry *[:=] */dev/)' @files@ | while read -r line; do
	file=${line%%:*} line=${line#*:}
	case $line in \[*) ended=$file ;; esac
	[ "$file" != "$ended" ] || continue
	source=/dev/${line#*/dev/}
	source=${source%% *} id=${file##*/}
	source=${source%%"$tab"*}
	source=${source%/}
	echo "ct${id%.conf} $source"
	for device in "$source" "$source"/renderD* "$source"/accel* "$source"/usb-*; do
		[ ! -e "$device" ] || echo "present $device"
	done
done
