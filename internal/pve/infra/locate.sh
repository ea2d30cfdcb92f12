# Prints where the node finds its servers: KIND HOST ADDRESS, and the address's entry in the neighbour table. For a server
# behind a router, a further line has the router's address. The address of a name that does not resolve is "-".
# The HOST of a share is its mount point. The node's own addresses have the KIND "own". $connection is SSH_CONNECTION.
near() {
	entry=$(ip neigh show to "${3%%%*}")
	printf '%s\n' "$1 $2 $3 $entry $4"
}
router() {
	route=$(ip route get "$3")
	case $route in *" via "*)
		route=${route#* via }
		route=${route#inet6 }
		near "$1" "$2" "${route%% *}" routed
		;;
	esac
}
locate() {
	host=${3:-$2}
	case $host in
	"["*) host=${host#?} && host=${host%%]*} ;;
	*:*:*) ;;
	*) host=${host%:*} ;;
	esac
	case $host in
	*:*) ;;
	*[!0-9.]*) host=$(timeout -s KILL 3 getent ahosts -- "$host" | sed -n 's/ *STREAM.*//p') ;;
	esac
	[ -n "$host" ] || printf '%s\n' "$1 $2 -"
	for address in $host; do
		near "$1" "$2" "$address"
		[ -n "$entry" ] || router "$1" "$2" "$address"
	done
}
if [ -n "$connection" ]; then
	near access - "${connection%% *}"
	router access - "${connection%% *}"
fi
ip -o addr | awk '$4 { sub("/.*", "", $4); print "own -", $4 }'
servers="$(ip -4 route show default)
$(ip -6 route show default)
$(grep -hsE '^[[:space:]]*(nameserver|host:|server|portal|monhost|rbd:|cephfs:)[[:space:]]|^[^# ][^ ]* /[^ ]* (nfs4?|cifs|smb3|fuse.sshfs) ' \
	/etc/resolv.conf /etc/corosync/corosync.conf /etc/pve/storage.cfg /proc/mounts)"
# locate_share SOURCE POINT OPTIONS takes the fields of a line in /proc/mounts.
locate_share() {
	case ,$3 in
	*,addr=*) host=,$3 && host=${host##*,addr=} && host=${host%%,*} ;;
	*) host=${1#//} && host=${host%%/*} && host=${host#*@} ;;
	esac
	locate mount "$2" "$host"
}
locate_monitors() {
	for monitor in $(printf '%s\n' "$*" | tr ',;' '  '); do
		locate monitor "$monitor" &
	done
}
# locate_osds finds the hosts to whose Ceph ports a Ceph daemon, a VM, a mount or the kernel (cgroup "/") has connected.
# It takes three processes, and fails unless ss prints its header. A line of ss is "0 0 LOCAL:PORT PEER:PORT ... cgroup:PATH".
locate_osds() {
	{
		ip neigh show
		exec ss -etn state established dport ge :6800 and dport le :7568 and sport ge :32768
	} | awk '
		/ lladdr / { entry[$1] = $0 }
		/Recv-Q/ { answered = 1 }
		/ cgroup:\/[^ ]/ && !/ceph|qemu|\.mount/ { next }
		$1 ~ /^[0-9]+$/ {
			peer = $4
			sub(/^\[(::ffff:)?/, "", peer)
			sub(/\]?(%.*)?:[0-9]+$/, "", peer)
			if (!printed[peer]++) print "osd -", peer, entry[peer]
		}
		END { if (!answered) exit 1 }'
}
case $servers in *rbd:* | *cephfs:*) locate_osds || trap 'exit 1' EXIT ;; esac
seen=
while read -r key value hop options rest; do
	case $seen in *"<$key $value $hop>"*) continue ;; esac
	seen="$seen<$key $value $hop>"
	case "$key $value" in
	"default via" | "nexthop via") near gateway - "$hop" ;;
	"nameserver "*) near dns - "$value" ;;
	"host: "*) locate qdevice "$value" & ;;
	"server "* | "portal "*) locate server "$value" & ;;
	"monhost "*) locate_monitors "$value" "$hop" "$options" "$rest" ;;
	*" /"*) locate_share "$key" "$value" "$options" & ;;
	esac
done <<EOF
$servers
EOF
wait
