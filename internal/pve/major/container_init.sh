for f in /etc/pve/lxc/*.conf; do
	[ -e "$f" ] || continue
	id=${f##*/}; id=${id%.conf}
	pid=$(lxc-info -n "$id" -p -H 2>/dev/null) && [ -n "$pid" ] && exe=$(readlink "/proc/$pid/exe") || continue
	case $exe in
	*/systemd|*"/systemd (deleted)") v=$(sed -n '/libsystemd-shared-[0-9]/{s/.*libsystemd-shared-\([0-9]*\).*/\1/p;q;}' "/proc/$pid/maps" 2>/dev/null) && echo "$id ${v:-0}";;
	*) echo "$id other";;
	esac
done; true
