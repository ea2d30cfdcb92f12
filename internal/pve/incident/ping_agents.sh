for s in /run/qemu-server/[1-9]*.qga; do
	[ -e "$s" ] || continue
	id=${s##*/}
	echo '{"execute":"guest-ping"}' |
		timeout 3 socat -t 1 - "UNIX-CONNECT:$s,shut-none,readbytes=14" 2>/dev/null |
		grep -aq -e return -e error && echo "vm${id%.qga}" &
done
wait
