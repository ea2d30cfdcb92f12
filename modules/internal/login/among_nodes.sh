# log in between the nodes
login() {
	printf 'ssh -n -o BatchMode=yes -o ConnectTimeout=5 -o HostKeyAlias=%s ' "$1"
	known=/etc/pve/nodes/$1/ssh_known_hosts
	[ ! -f "$known" ] || printf '%s ' -o "UserKnownHostsFile=$known" -o GlobalKnownHostsFile=none
	printf 'root@%s' "$2"
}
node=$1 n=0
shift
while read -r name address; do
	there="echo works from $node to $name"
	for own; do there="$there; $(login "$node" "$own") echo works from $name to $own"; done
	timeout 20 $(login "$name" "$address") "$there" 2>&1 &
	[ $((n += 1)) -lt 6 ] || { wait; n=0; }
done
wait
