command -v dkms >/dev/null || exit 0
dkms status || exit
loaded=$(awk '$NF ~ /^\(.*O/ { gsub(/_/, "[-_]", $1); print $1 }' /proc/modules 2>/dev/null)
for d in /var/lib/dkms/*; do
	conf=$(grep -hsv '^ *#' "$d"/*/source/dkms.conf "/etc/dkms/${d##*/}.conf")
	[ -n "$conf" ] || continue
	printf '%s\n' "$conf" | grep -qE 'AUTOINSTALL=.?[yY$]' || echo "manual ${d##*/}"
	if [ -n "$loaded" ] && printf '%s\n' "${d##*/}" "$conf" | grep -qwE "$loaded"; then echo "loaded ${d##*/}"; fi
done
