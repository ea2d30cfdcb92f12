# Prints the NICs in use that the naming scheme $scheme would rename. With an empty value, udev uses its default scheme.
offered_name() {
	env "$@" udevadm test-builtin net_id "$d" 2>/dev/null | awk -F= '{ v[$1] = $2 } END {
		name = v["ID_NET_NAME_ONBOARD"]
		if (name == "") name = v["ID_NET_NAME_SLOT"]
		print name == "" ? v["ID_NET_NAME_PATH"] : name
	}'
}
for d in /sys/class/net/*; do
	[ -e "$d/device" ] || continue
	[ -e "$d/master" ] || [ "$(cat "$d/operstate")" != down ] || continue
	[ "$(offered_name)" = "${d##*/}" ] || continue # the scheme has not chosen this name
	grep -qsx "Name *= *${d##*/}" /etc/systemd/network/*.link /usr/local/lib/systemd/network/*.link && continue
	next=$(offered_name NET_NAMING_SCHEME="$scheme")
	[ "$next" = "${d##*/}" ] || echo "renamed ${d##*/} to ${next:-a name of the kernel}"
done
