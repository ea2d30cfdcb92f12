# What pxrun asks of the firewall's daemon on a node. The caller adds a line that calls one of these functions.

# The nftables back end is in use only where its program is installed.
nftables() {
	[ -x /usr/libexec/proxmox/proxmox-firewall ] && grep -qsiE '^[[:space:]]*nftables:[[:space:]]*1' /etc/pve/local/host.fw
}
unit() { if nftables; then echo proxmox-firewall; else echo pve-firewall; fi; }
said_since() { journalctl -q -o cat -u "$(unit)" --since "@$1"; }
last_error() { sed -n -e 's/^status update error: //p' -e 's/^.*error updating firewall rules: //p' | tail -n 1; }

# loaded compares what the files compile to with the chains and sets in the kernel.
loaded() { pve-firewall status 2>/dev/null | grep -qx 'Status: [a-z]*/running'; }
unloaded() { pve-firewall compile 2>/dev/null | sed -n -E 's/^(create|update|delete) ([^ ]+) .*/\2/p' | sort -u; }

# refused PROGRAM LIST prints why a list of the daemon is refused, and the rule. The daemon logs neither.
refused() {
	said=$("$1" --test -n 2>&1 <"/var/lib/pve-firewall/$2") && return 1
	line=$(echo "$said" | sed -n 's/^Error occurred at line: //p')
	[ -n "$line" ] && echo "$(echo "$said" | head -n 1) in the rule $(sed -n "${line}p" "/var/lib/pve-firewall/$2")"
}
explain() {
	case $1 in iptables_restore*) if refused iptables-restore ip4cmdlist || refused ip6tables-restore ip6cmdlist; then return; fi ;; esac
	echo "$1; these differ from the kernel's: $(unloaded | head -n 5 | tr '\n' ' ')"
}

# failing prints the cause if the daemon has just failed to load the rules. Otherwise it starts no Perl.
failing() {
	error=$(said_since $(($(date +%s) - 30)) | last_error)
	if [ -z "$error" ]; then return; fi
	if nftables; then echo "$error"; else loaded || explain "$error"; fi
}

# load makes pve-firewall read the files now instead of within 10 s, and returns when the kernel has their rules. It
# also starts a daemon that was stopped. Only errors after the restart count: earlier ones are about earlier files.
#
# The status shows some differences for ever: an entry such as 10.0.0.5/24 in a set, and the chain of a removed
# protection_synflood. So a whole round without an error counts too. It ends with the list for ebtables, after which the
# daemon reads its chains back from the kernel.
load() {
	began=$(date +%s) started='' round=0
	pve-firewall restart || return
	until loaded; do
		said=$(said_since "$began" | sed -n '/starting server/,$p')
		error=$(echo "$said" | last_error)
		if [ -z "$started" ] && [ -n "$said" ]; then started=$(date +%s); fi
		if [ -z "$error" ] && [ -n "$started" ] && [ "$round" -gt "$started" ]; then return; fi
		if [ -n "$error" ] || [ "$(date +%s)" -ge $((began + 40)) ]; then
			echo "pve-firewall cannot load the rules: $(explain "${error:-no result within 40 s}")"
			return 1
		fi
		round=$(stat -c %Y /var/lib/pve-firewall/ebtablescmdlist 2>/dev/null || echo 0)
		sleep 1
	done
}

# load_as_before is for old rules that did not load whole. The node must filter all the same.
load_as_before() { load >/dev/null || ! unloaded | grep -qx PVEFW-INPUT || load; }

# await_nftables GUEST ENABLED: proxmox-firewall loads all rules in one transaction every 5 s, and logs only a failure.
# A guest has chains only while its firewall is enabled. The daemon may rest for 10 s after the cluster's is turned on.
await_nftables() {
	sleep 1
	began=$(date +%s)
	for _ in 1 2 3; do
		sleep 7
		error=$(said_since "$began" | last_error)
		[ -z "$error" ] || break
		if nft list chain bridge proxmox-firewall-guests "guest-$1-in" >/dev/null 2>&1; then
			if "$2" && systemctl -q is-active proxmox-firewall; then return; fi
		elif ! "$2"; then return; fi
	done
	echo "proxmox-firewall cannot load the rules: ${error:-no result; look: systemctl status proxmox-firewall}"
	return 1
}

load_guest() { if nftables; then await_nftables "$@"; else loaded || load; fi; }
