stat -c 'dpkg %Y' /var/lib/dpkg/status
last=0
for f in @archive@/[0-9]*/begun; do
	n=${f%/begun}
	if [ -e "$f" ] && [ "${n##*/}" -gt "$last" ]; then last=${n##*/}; fi
done
d=@archive@/$last
[ ! -e "$d/begun" ] || while read -r line || [ -n "$line" ]; do printf 'begun %s\n' "$line"; done <"$d/begun"
[ ! -e "$d/back" ] || stat -c 'back %Y' "$d/back"
[ ! -e "$d/unfinished" ] || echo 'restoring yes'
for f in "$d"/*.deb; do [ ! -e "$f" ] || echo 'archives yes'; break; done
echo running $(running_guests)
[ -e @record@ ] || exit 0
[ ! -e @handover@ ] || echo 'manual yes'
[ ! -e @restart@ ] || sed 's/^/sent_/' @restart@
echo "boot_id $(cat /proc/sys/kernel/random/boot_id)"
echo "now $(date +%s)"
