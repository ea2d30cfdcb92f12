# Prints the node's tasks. Its boot, and a power-off from inside guest $id since $since, are printed as tasks too.
now=$(date +%s)
booted=$((now - $(cut -d. -f1 /proc/uptime)))
printf 'UPID::0:0:%08X:boot::\n' "$booted"
cd /var/log/pve/tasks || exit
tasks=$(cat index.1 index active 2>/dev/null)
printf '%s\n' "$tasks"
[ "${since:-0}" -gt 10 ] || since=$((now - 86400))
# A container that ends within seconds has crashed. Its life is measured by the monotonic clock, which never jumps.
lived=$(timeout -k 1 5 journalctl -q --no-pager -o json --since "@$((since - 10))" "UNIT=pve-container@${id:?}.service" 2>/dev/null |
	awk '
	!sub(/"__MONOTONIC_TIMESTAMP" *: *"/, "\n") { next }
	{ split($0, part, "\n"); at = part[2] / 1000000 }
	/Started pve-container@/ { began = at }
	/: Deactivated successfully/ && began { lived = int(at - began) }
	END { print lived }')
backups=$(printf '%s\n' "$tasks" | grep -E ":vzdump:($id)?:" | awk '{ split($1, upid, ":"); printf "x%s x%s ", upid[5], length($2) == 8 ? $2 : $3 "G" }')
off=$(timeout -k 1 10 journalctl -q --no-pager -o short-unix --since "@$((since - 10))" "UNIT=${id:?}.scope" \
	"UNIT=pve-container@$id.service" + "_SYSTEMD_UNIT=$id.scope" + SYSLOG_IDENTIFIER=qmeventd + _TRANSPORT=kernel 2>/dev/null |
	awk -v id="$id" -v lived="$lived" -v backups="$backups" -v booted="$booted" '
	function hex(at) { return sprintf("x%08X", at) }
	function backup(at, after) {
		for (i = split(backups, b, " "); i > 0; i -= 2) if (hex(after) < b[i - 1] && b[i - 1] <= hex(at) && hex(at - 2) <= b[i]) return 1
	}
	# A guest that goes down with its node has no end in the journal.
	began && !ended && began < booted && booted <= $1 { ended = booted; forced = 1 }
	# The backup of a stopped VM starts and ends a QEMU of its own.
	ended && backup($1, ended) { next }
	function near(at, seconds) { return at - ended <= seconds && ended - at <= seconds }
	/: Started ([0-9]+\.scope|pve-container@)/ { began = $1; ended = forced = unplugged = quit = 0 }
	/: Stopping ([0-9]+\.scope|pve-container@)|: Failed with result|load of migration failed/ { forced = 1 }
	/terminating on signal/ && !/qmeventd/ { forced = 1 }
	$0 ~ ("oom-kill:.*task_memcg=/lxc/" id "[/,]") { starved = $1 }
	$0 ~ (": tap" id "i[0-9]+: left ") { unplugged = $1 }
	$0 ~ (": tap" id "i[0-9]+ .unregistering.: left ") { torn = $1 }
	/read: Connection reset by peer/ && (!ended || near($1, 2)) { quit = $1 }
	/: Deactivated successfully|: Failed with result/ { ended = $1; container = index($0, "pve-container@") }
	END {
		if (lived == "") lived = ended - began
		if (container) orderly = lived + 0 > 10 && !near(starved, 5)
		else orderly = !(torn > began && near(torn, 30)) && (near(unplugged, 30) || near(quit, 2))
		if (ended && orderly && !forced) printf "%d", ended
		else if (ended && backup(began, 0)) printf "UPID::0:0:%08X:qmstart:%d:", began, id
	}')
# After a backup has shut a VM down, it restarts the VM without a task.
case $off in ''|UPID*) echo "$off"; exit ;; esac
# A task that ran at that time may have ended the guest. The x makes awk compare texts.
# The power-off follows the last start in the journal, so FFFFFFFF sorts it after the tasks of the same second.
printf '%s\n' "$tasks" | awk -v id="$id" -v at="$(printf %08X "$off")" -v early="$(printf x%08X $((off - 3)))" '
	{ split($1, upid, ":"); last = length($2) == 8 ? $2 : $3 }
	("x" upid[5]) > ("x" at) || (last != "" && ("x" last) < early) { next }
	upid[6] ~ /^(vzdump|qmstart|vzstart)$/ && $NF == "OK" { next }
	upid[6] ~ /^(qm|vz|stopall)/ && (upid[7] == id || upid[7] == "") { asked = 1 }
	END { if (!asked) print "UPID::0:FFFFFFFF:" at ":poweroff:" id ":" }'
