task_log='printf "UPID::0:0:%08X:boot::\n" $(($(date +%s) - $(cut -d. -f1 /proc/uptime)))
cd /var/log/pve/tasks && { cat index.1 index active 2>/dev/null || :; }'
# last_order ID SINCE
last_order() {
	grep -E ":((qm|vz)(start|stop|shutdown|suspend|resume)|qmigrate|vzmigrate):$1:|:(stopall|boot):" |
		sed 's/^UPID:[^:]*:\([^:]*\):\([^:]*\):\([^:]*\):\([^:]*\):.*/\3 \2 \1 \4/' | LC_ALL=C sort -u | {
		last= bulk= with_node=
		while read -r at _ _ task; do
			[ $((0x$at)) -ge "$2" ] || continue
			case $task in
			stopall) bulk=1 with_node= ;;
			boot) [ -z "$with_node" ] || last=start; bulk= with_node= ;;
			*start | *resume) last=start with_node= ;;
			*migrate) [ "$last" != stop ] || last=stop-and-move ;;
			*) last=stop with_node=$bulk ;;
			esac
		done
		echo "$last"
	}
}
