package upgrade

// olderScript defines older, the gate guest.OlderTarget for an undo, which may run long after its plan. It prints in what a node ($1) is
// older than another ($2), or nothing. Other nodes are reached as a migration reaches them (pve-cluster 9, SSHInfo.pm, ssh_info_to_ssh_opts).
const olderScript = `versions() {
	query='dpkg-query -W pve-manager pve-qemu-kvm'
	if [ "$(readlink /etc/pve/local)" = "nodes/$1" ]; then $query; return; fi
	ip=$(grep "\"$1\": *{.*\"ip\"" /etc/pve/.members | sed 's/.*"ip": *"\([^"]*\)".*/\1/')
	[ -n "$ip" ] || return 1
	keys=/etc/pve/nodes/$1/ssh_known_hosts
	set -- -n -o BatchMode=yes -o "HostKeyAlias=$1"
	if [ -f "$keys" ]; then set -- "$@" -o "UserKnownHostsFile=$keys" -o GlobalKnownHostsFile=none; fi
	timeout -k 5 30 ssh "$@" "root@$ip" "$query"
}
older() {
	target=$(versions "$1") && origin=$(versions "$2") || return 1
	for package in pve-qemu-kvm pve-manager; do
		has=$(printf '%s\n' "$target" | grep "^$package" | cut -f2)
		needs=$(printf '%s\n' "$origin" | grep "^$package" | cut -f2)
		[ -n "$has" ] && [ -n "$needs" ] || return 1
		if dpkg --compare-versions "$has" lt "$needs"; then echo "$1 has $package $has, $2 has $needs"; return 0; fi
	done
}
`

// stranded are the guests that this run moved off the node in a drain that was reverted, and that could not return then. They
// enter the new ledger, so that bring_home applies to them once the node is upgraded.
func (e emptying) stranded(run string) []ledgerGuest {
	out := []ledgerGuest{}
	if e.closed == nil || e.closed.Run != run {
		return out
	}
	for _, g := range e.w.Guests {
		d, _ := e.closed.find(g.SID())
		if runs, known := e.w.Runs(g); d.Fate == fateMoved && d.To == g.Node && known && runs {
			out = append(out, d)
		}
	}
	return out
}
