# Prints the network configuration that the next boot applies, and how it differs from the running state.
set --
for f in /etc/network/interfaces /etc/network/interfaces.d/*; do if [ -f "$f" ]; then set -- "$@" "$f"; fi; done
files=$(grep -ah '' /dev/null "$@")
# feed TEXT COMMAND... gives a text to a command, with one process less than a pipeline.
feed() {
	fed=$1
	shift
	"$@" <<EOF
$fed
EOF
}
feed "$files" sed 's/^/conf /'
# ifquery -c does not miss an address whose stanza is gone, so those by which the node is known are looked for in $1.
loses() {
	ip -o addr show | while read -r _ _ _ a flags; do
		case $flags in *dynamic*) continue ;; *"scope global"*) a=${a%/*} ;; *) continue ;; esac
		feed "$1" grep -qwiF "$a" && continue
		if grep -qswF "$a" /etc/hosts /etc/corosync/corosync.conf && ! grep -qswF "$a" /etc/frr/frr.conf /etc/keepalived/keepalived.conf; then
			echo "loses $a"
		fi
	done
}
# foreign INTERFACE ADDRESS succeeds for a running address that ifupdown2 did not set, as from SLAAC, keepalived or a hook.
# An address that was only removed from the files is still in ifupdown2's saved state.
foreign() {
	feed "$files" grep -E '^[[:space:]]*(pre-|post-)?up[[:space:]].*( a(dd|ddr|ddress)? +(a|add|replace)|ifconfig) ' |
		grep -qwiF "${2%/*}" && return
	ip -o addr show dev "$1" 2>/dev/null | grep -qF -e " $2 " -e " ${2%/*} peer " &&
		! grep -aqswiF "${2%/*}" /run/network/ifstatenew /var/tmp/network/ifstatenew
}
# differs prints the interfaces that fail the check in $1 for another reason than a foreign address.
# "option" marks those with a failed option other than their ports.
differs() {
	printf '%s\n' "$1" | awk '
		$1 == "iface" { if (bare) print name; name = $2; failed = /\[fail\]/; bare = failed; next }
		failed && /\[fail\]/ { bare = 0; print name, $1, $2 }
		END { if (bare) print name }' | while read -r name key value; do
		if [ "$key" = address ] && foreign "$name" "$value"; then continue; fi
		echo "differs $name"
		case $key in '' | bridge-ports | bond-slaves) ;; *) echo "option $name" ;; esac
	done | sort -u
}
# applied prints the interfaces whose stanzas in $1 are those that ifupdown2 has last brought up. The saved state may
# have the lines in another order, and with repetitions.
applied() {
	{ printf '%s\n' "$1" @saved; ifquery -a --print-savedstate 2>/dev/null; } | awk '
		$1 == "@saved" { saved = 1; next }
		$1 == "iface" { name = $2; same[name] = 1 }
		NF && $1 != "auto" { line = name " " $0; owner[line] = name; if (saved) before[line] = 1; else after[line] = 1 }
		END {
			for (line in owner) if (before[line] != after[line]) delete same[owner[line]]
			for (name in same) print "applied", name
		}' | sort
}
# unknown prints the first line of ifquery's output if that has no interface, or else the first unknown verdict.
unknown() {
	printf '%s\n' "$1" | awk '
		NF && first == "" { first = $0 }
		$1 == "iface" { known = 1 }
		$1 == "iface" && /\[[A-Za-z]+\]/ && !/\[(pass|fail|unknown)\]/ && odd == "" { odd = $0 }
		END { if (!known) odd = first; if (odd != "") print "unread ifquery", odd }'
}
# plain succeeds if the files have no range, pattern or template, and include no other file.
plain() {
	feed "$files" awk '$1 ~ /^#/ || $0 == "source /etc/network/interfaces.d/*" { next } /\[|[$%]|glob|regex|source/ { exit 1 }'
}
# select_passed sets $passed to the lines of ifquery's check that have passed, and fails if there are none.
select_passed() { passed=$(grep -F '[pass]'); }
# inputs prints what ifquery and loses compare, without timers and counters.
inputs() {
	printf '%s\n' "$files"
	{ ip -d -o link; ip -o addr; ip route; ip -6 route; bridge vlan; } |
		sed -E 's/(_timer|_lft|expires|fdb_n_learned) +[0-9.]+//g'
	grep -rs '' /etc/hosts /etc/corosync/corosync.conf /etc/frr/frr.conf /etc/network/ifupdown2 \
		/proc/sys/kernel/random/boot_id /proc/sys/net/ipv[46]/conf/*/forwarding
	stat -c %Z /var/lib/dpkg/status
}
# A plan passes the digest of the inputs with which the last plan found nothing wrong.
digest=
if [ -n "${PXRUN_SETTLED:-}" ] && plain; then digest=$(inputs 2>&1 | sha256sum); fi
digest=${digest%% *}
# Each ifquery starts Python. If the first finds nothing wrong with plain files, the second would say nothing new.
if [ -n "$digest" ] && [ "$digest" = "$PXRUN_SETTLED" ]; then
	echo "settled $digest"
elif ! checked=$(ifquery -c -a 2>/dev/null) || ! feed "$checked" select_passed ||
	{ [ -z "$digest" ] && ! plain; } || [ -n "$(loses "$passed")" ]; then
	if expanded=$(ifquery -a 2>&1); then k=conf; else k=broken; fi
	printf '%s\n' "$expanded" | sed "s/^/$k /"
	if differs "$checked" | grep .; then
		applied "$expanded"
		{ ip -d -j addr && bridge -j -compressvlans vlan show; } 2>/dev/null | sed 's/^/links /'
	fi
	if [ $k = conf ] && [ -n "$checked" ]; then
		unknown "$checked"
		if unknown "$expanded" | grep .; then expanded=$files; fi
	fi
	loses "$expanded" | while read -r _ a; do
		device=$(ip -o addr show | awk -v a="$a/" 'index($4, a) == 1 { print $2; exit }')
		echo "loses $a $device"
		grep -qswF "$a" /etc/corosync/corosync.conf || continue
		grep -qswF -e "$a" -e "$device" /etc/udev/rules.d/* /etc/wireguard/* /etc/systemd/network/*.network \
			/etc/systemd/system/*.service /etc/rc.local || echo "ring $a $device"
	done
elif [ -n "$digest" ]; then
	echo "settled $digest"
fi
set -- /etc/udev/rules.d/*.rules
[ "$1" = '/etc/udev/rules.d/*.rules' ] || sed -n '/^[^#]*"net"/s/.*[ ,]NAME:*="\([^"]*\)".*/rule \1/p' "$@" 2>/dev/null
read -r cmdline </proc/cmdline
case $cmdline in *net.ifnames=0* | *net.ifnames=no* | *net.ifnames=off* | *net.ifnames=false*) echo classic ;; esac
