read -r up rest </proc/uptime
for d in /var/lib/ceph/osd/ceph-*; do [ ! -d "$d" ] || set -- "$@" "ceph-osd@${d##*ceph-}"; done
[ $# = 0 ] || for unit; do
	d=/var/lib/ceph/osd/ceph-${unit#*@}
	read -r state
	if [ "$state" = inactive ] && [ ! -e "$d/block" ]; then
		state=missing
		[ "${up%.*}" -gt 180 ] || state=activating
	fi
	echo "${d##*/} $state"
done <<EOF
$(systemctl is-active "$@")
EOF
