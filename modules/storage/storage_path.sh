if [ "$2" = share ]; then
	! grep -qF " $1 " /proc/mounts || exit 0
	if unmounted "${1%/*}"; then echo "bare $bare"; exit; fi
	[ ! -d "$1" ] || find "$1/" -xdev ! -type d | sed 's/^/hides /; q'
elif unmounted "$1"; then echo "bare $bare"
else
	data_sets | awk -F '\t' -v dir="$real/" '
	$1 == "yes" && index(dir, $4 "/") == 1 && length($4) > length(at) { at = $4; late = $2 == "noauto" || $3 != "-" }
	END { if (late) print "late " at }'
fi
