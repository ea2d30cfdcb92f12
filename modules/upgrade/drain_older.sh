# on NODE SCRIPT [SECONDS]
on() (
	node=$1 script=$2 limit=${3:-30}
	if [ "$(timeout -k 1 10 readlink /etc/pve/local)" = "nodes/$node" ]; then
		timeout -k 5 "$limit" sh -c "$script" </dev/null
		exit
	fi
	ip=$(timeout -k 1 10 grep "\"$node\": *{.*\"ip\"" /etc/pve/.members | sed 's/.*"ip": *"\([^"]*\)".*/\1/')
	[ -n "$ip" ] || exit 255
	keys=/etc/pve/nodes/$node/ssh_known_hosts
	set -- -n -o BatchMode=yes -o "HostKeyAlias=$node"
	if [ -f "$keys" ]; then set -- "$@" -o "UserKnownHostsFile=$keys" -o GlobalKnownHostsFile=none; fi
	timeout -k 5 "$limit" ssh "$@" "root@$ip" "$script"
)
versions() { on "$1" 'dpkg-query -W pve-manager pve-qemu-kvm'; }
older() {
	target=$(versions "$1") && origin=$(versions "$2") || return 1
	for package in pve-qemu-kvm pve-manager; do
		has=$(printf '%s\n' "$target" | grep "^$package" | cut -f2)
		needs=$(printf '%s\n' "$origin" | grep "^$package" | cut -f2)
		[ -n "$has" ] && [ -n "$needs" ] || return 1
		if dpkg --compare-versions "$has" lt "$needs"; then echo "$1 has $package $has, $2 has $needs"; return 0; fi
	done
}
major_of() { versions "$1" | sed -n 's/^pve-manager.\([0-9]*\).*/\1/p'; }
older_major() {
	has=$(major_of "$1") needs=$(major_of "$2")
	if [ -n "$has" ] && [ -n "$needs" ]; then [ "$has" -lt "$needs" ]; else [ "$3" = true ]; fi
}
