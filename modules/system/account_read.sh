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
fi
if [ -z "$entry" ] || [ -n "$3" ]; then
	home=${3:-/home/$1}
	if [ -e "$home" ]; then echo "home $(stat -L -c %u "$home")"; fi
	if [ -e "$home/.ssh" ]; then echo "home_keys exist"; fi
	note "$home"
fi
if [ -n "$4" ]; then echo "uid_holder $(getent passwd "$4" | cut -d : -f 1)"; fi
if [ -n "$5" ]; then echo "gid $(getent group "$5" | cut -d : -f 3)"; fi
if [ -n "$6" ]; then echo "gid_holder $(getent group "$6" | cut -d : -f 1)"; fi
if [ -n "$2" ] && [ ! -x "$2" ]; then echo "missing the shell $2"; fi
primary=${5:-$1}
shift 6
groups=
for g in "$@"; do [ "$g" = "$primary" ] || getent group "$g" >/dev/null || groups="$groups $g"; done
echo "missing_groups $groups"
