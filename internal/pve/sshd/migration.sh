# ask sshd about the logins of live migrations
[ -e /etc/pve/corosync.conf ] || exit 0
self='' own='' peers=''
while IFS='"' read -r _ name _ value _ _ _ key _ address _; do
	if [ "$name" = nodename ]; then self=$value
	elif [ "$key" != ip ]; then continue
	elif [ "$name" = "$self" ]; then own=$address
	else echo "peer $name"; peers="$peers $address"; fi
done </etc/pve/.members
[ -n "$peers" ] || exit 0
options=$(grep -sE '^migration(_unsecure)?:' /etc/pve/datacenter.cfg)
case $options in *insecure*|"migration_unsecure: 1") echo "type insecure";; esac
case $options in *network=*)
	# A node does not know the others' addresses in that network, so its own takes their place.
	network=${options#*network=}
	own=$(ip -o addr show to "${network%%[!0-9a-fA-F.:/]*}" | sed -nE '1s/.*inet6? ([^/ ]+).*/\1/p')
	peers=${own:-$peers}
	[ $# -gt 0 ] || echo "guessed yes";;
esac
grep -siE '^[^#]*(restrict|no-port-forwarding|permitopen)' /root/.ssh/authorized_keys
# One address answers for all, unless the configuration may tell them apart.
differs=$(grep -hsiE '^[[:space:]]*(match|include|(allow|deny)users)' /etc/ssh/sshd_config /etc/ssh/sshd_config.d/*.conf)
[ $# = 0 ] || peers=$*
for from in $peers; do
	spec="user=root,${own:+laddr=$own,}lport=22,host=$from,addr=$from"
	printf '\n@ %s\n' "$spec"
	PATH=$PATH:/usr/sbin sshd -T -C "$spec" || exit
	[ "$differs" != "Include /etc/ssh/sshd_config.d/*.conf" ] || break
done
