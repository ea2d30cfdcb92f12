# Prints each running daemon among the arguments, and "DAEMON LIST" for each of dpkg's file lists that has one of its
# libraries. A library is looked up with and without /usr, which the lists of Debian 12 often lack.
processes=
for pid in $(pidof "$@"); do
	{ read -r daemon <"/proc/$pid/comm"; } 2>/dev/null || continue
	echo "$daemon"
	processes="$processes /proc/$pid/comm /proc/$pid/maps"
done
set -- /var/lib/dpkg/info/*lib*.list
# shellcheck disable=SC2086 # a list of words
[ -z "$processes" ] || [ ! -e "$1" ] || awk '
	FNR == 1 { kind = substr(FILENAME, length(FILENAME) - 3) }
	kind == "comm" { daemon = $0 }
	kind == "maps" && $NF ~ /^\/usr\/.*\.so/ { users[$NF] = users[$NF] " " daemon; users[substr($NF, 5)] = users[$NF] }
	kind == "list" && ($0 in users) {
		for (i = split(users[$0], names, " "); i > 0; i--) if (!seen[names[i] FILENAME]++) print names[i], FILENAME
	}' $processes "$@" 2>/dev/null
if present /etc/pve/local/host.fw && grep -qiE '^ *nftables: *1' /etc/pve/local/host.fw; then echo nftables; fi
if grep -qs '^rbd:' /etc/pve/storage.cfg; then echo rbd; fi
present /etc/pve/ha/resources.cfg && grep -qsE '^(vm|ct):' /etc/pve/ha/resources.cfg || [ ! -e /etc/pve/local ] || echo no-ha
