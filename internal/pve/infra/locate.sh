# Prints where the node finds its servers: KIND HOST ADDRESS, and the address's entry in the neighbour table. For a server
# behind a router, a further line has the router's address. The address of a name that does not resolve is "-".
near() {
	entry=$(ip neigh show to "${3%%%*}")
	printf '%s\n' "$1 $2 $3 $entry"
}
router() {
	route=$(ip route get "$3")
	case $route in *" via "*)
		route=${route#* via }
		route=${route#inet6 }
		near "$1" "$2" "${route%% *}"
		;;
	esac
}
locate() {
	host=$2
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
[ -z "$SSH_CONNECTION" ] || router access - "${SSH_CONNECTION%% *}"
{
	ip -4 route show default
	ip -6 route show default
	grep -hsE '^[[:space:]]*(nameserver|host:|server|portal)[[:space:]]' \
		/etc/resolv.conf /etc/corosync/corosync.conf /etc/pve/storage.cfg
} | {
	seen=
	while read -r key value hop _; do
		case $seen in *"<$key $value $hop>"*) continue ;; esac
		seen="$seen<$key $value $hop>"
		case $key in
		default | nexthop) [ "$value" != via ] || near gateway - "$hop" ;;
		nameserver) near dns - "$value" ;;
		host:) locate qdevice "$value" & ;;
		server | portal) locate server "$value" & ;;
		esac
	done
	wait
}
