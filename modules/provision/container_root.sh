# read or set root's credentials, inside a container
# "read" prints root's password hash in one line, followed by authorized_keys.
# "password" takes a hash on standard input, and "keys" a file of $2 bytes.
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
home=/root
while IFS=: read -r name _ _ _ _ folder _; do
	if [ "$name" = root ]; then home=$folder; fi
done </etc/passwd
keys=$home/.ssh/authorized_keys
case $1 in
read)
	stored=
	while IFS=: read -r name hash _; do
		if [ "$name" = root ]; then stored=$hash; fi
	done </etc/shadow || exit 1
	printf '%s\n' "$stored"
	[ ! -e "$keys" ] || cat "$keys"
	;;
password)
	# A lost connection looks like the end of the input, but leaves the line incomplete.
	read -r hash && printf 'root:%s\n' "$hash" | chpasswd -e
	;;
keys)
	umask 077
	[ ! -L "$keys" ] || keys=$(readlink -f "$keys") || exit 1
	mkdir -p "${keys%/*}" && cat >"$keys.pxrun" && [ "$(wc -c <"$keys.pxrun")" -eq "$2" ] && mv "$keys.pxrun" "$keys"
	;;
esac
