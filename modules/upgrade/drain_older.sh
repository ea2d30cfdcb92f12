versions() {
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
