# tasks_of ID SINCE prints the command whose output last_order reads.
tasks_of() { printf 'id=%d since=%d\n%s' "$1" "$2" "${task_log:?}"; }
# last_order ID SINCE
last_order() {
	grep -E ":((qm|vz)(start|stop|shutdown|suspend|resume)|qmigrate|vzmigrate|poweroff):$1:|:(stopall|startall|boot):" |
		sed 's/^UPID:[^:]*:\([^:]*\):\([^:]*\):\([^:]*\):\([^:]*\):.*/\3 \2 \1 \4/' | LC_ALL=C sort -u | {
		last= bulk= with_node=
		while read -r at _ _ task; do
			[ $((0x$at)) -ge "$2" ] || continue
			case $task in
			stopall) bulk=1 with_node= ;;
			boot | startall) [ -z "$with_node" ] || last=start; bulk= with_node= ;;
			*start | *resume) last=start with_node= ;;
			*migrate) [ "$last" != stop ] || last=stop-and-move ;;
			*) last=stop with_node=$bulk ;;
			esac
		done
		echo "$last"
	}
}
