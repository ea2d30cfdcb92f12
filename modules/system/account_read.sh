echo "login $PXRUN_LOGIN"
echo "visudo $(command -v visudo)"
if [ "$1" = root ]; then echo nodes $(ls /etc/pve/nodes 2>/dev/null); fi
entry=$(getent passwd "$1") || [ $? -eq 2 ] || { echo "getent passwd failed" >&2; exit 1; }
if [ -n "$entry" ]; then
	echo "passwd $entry"; echo "primary $(id -gn "$1")"; echo "groups $(id -Gn "$1")"
	day=$(getent shadow "$1" | cut -d : -f 8)
	if [ "${day:--1}" -ge 0 ] && [ $((day * 86400)) -le "$(date +%s)" ]; then echo "expired yes"; fi
else
	if getent group "$1" >/dev/null; then echo "group exists"; fi
	if [ -e "/home/$1" ]; then echo "home exists"; fi
	note "/home/$1"
fi
if [ -n "$2" ] && [ ! -x "$2" ]; then echo "missing the shell $2"; fi
user=$1
shift 2
groups=
for g in "$@"; do [ "$g" = "$user" ] || getent group "$g" >/dev/null || groups="$groups $g"; done
echo "missing_groups $groups"
