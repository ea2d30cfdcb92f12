# probe the network
count=$1 every=$2 neighbours=$3
counters() {
	[ "$count" -gt 0 ] || return 0
	timeout 5 corosync-cmapctl -m stats 2>/dev/null |
		grep -E 'link[0-9]+\.(connected|down_count|mtu|latency_(ave|min|samples)|tx_total_errors|tx_ping_packets|rx_pong_packets) ' |
		sed "s/^/$1 /"
}
tell() { echo "$n $1 $(printf '%s\n' "$2" | tail -n 4 | tr '\r\n' '  ')"; }
send() {
	[ "$own" = - ] || set -- "$@" -I "$own"
	ping -n -q -W 1 "$@" "$peer" 2>&1
}
port() {
	said=$(timeout 3 bash -c 'exec 3<>"/dev/tcp/$0/$1"' "$peer" "$1" 2>&1)
	tell "port $1 $?" "$said"
}
neighbour() {
	for _ in 1 2 3 4 5 6 7 8 9 10 11 12; do
		said=$(ip neigh show to "$peer" 2>/dev/null)
		case $said in *REACHABLE*) break ;; *STALE* | *DELAY* | *PROBE*) send -c 1 >/dev/null ;; *) break ;; esac
	done
	tell neighbour "$said"
}
heartbeat() {
	token=$(timeout 5 corosync-cmapctl -g runtime.config.totem.token 2>/dev/null | sed 's/.*= //')
	seconds=$((${token:-0} / 4000 + 1))
	[ "$seconds" -le 20 ] || seconds=20
	sleep "$seconds"
}
answers() {
	if said=$(send -c "$count" -i "$every"); then tell ping "$said"; return; fi
	tell ping "$said"
	case $links in *"($own->$peer) enabled connected"*) heartbeat; return ;; esac
	port 22
	neighbour
}
size() {
	if said=$(send -c 2 -i 0.2 -M do -s "$payload"); then tell size "$said"; return; fi
	tell size "$said"
	case $peer in *:*) headers=48 ;; *) headers=28 ;; esac
	tell frame "$(timeout 10 python3 -c "$neighbours" probe "$own" "$peer" $((payload + headers)) 2>/dev/null)"
}
login() {
	known=/etc/pve/nodes/$node/ssh_known_hosts
	set -- -e none -o BatchMode=yes -o ConnectTimeout=10 -o "HostKeyAlias=$node"
	[ ! -f "$known" ] || set -- "$@" -o "UserKnownHostsFile=$known" -o GlobalKnownHostsFile=none
	said=$(timeout 30 ssh "$@" "root@$peer" /bin/true 2>&1 </dev/null)
	tell "login $?" "$said"
}
links=
[ "$count" -eq 0 ] || links=$(timeout 5 corosync-cfgtool -n 2>/dev/null)
printf '%s\n' "$links" | sed 's/^/link /'
counters before
while read -r n own peer ping payload node ports; do
	[ "$ping" = - ] || { answers & }
	[ "$payload" = - ] || { size & }
	[ "$node" = - ] || { login & }
	for p in $ports; do port "$p" & done
done
wait
counters after
