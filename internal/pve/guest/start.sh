# start_guest TOOL ID [SECONDS] starts a guest, and waits for a task that has locked it. No earlier check can exclude such
# a lock: a backup may begin at any time. A VM can start during its backup, but only after the backup has started QEMU.
start_guest() (
	tool=$1 id=$2 left=${3:-240}
	is_blocked() { "$tool" config "$id" | grep -q '^lock:' && "$tool" status "$id" | grep -q stopped; }
	has_task() { grep -qsE "^UPID(:[^:]*){4}:(vzdump:[^:]*|[^:]*:$id):[^ ]* [01]\$" /var/log/pve/tasks/active; }
	for _ in 1 2 3 4 5; do
		if said=$("$tool" start "$id" 2>&1); then
			[ -z "$said" ] || printf '%s\n' "$said"
			exit 0
		fi
		case $said in *"is locked ("* | *"can't lock file"*) ;; *) break ;; esac
		sleep 2
		while [ "$left" -gt 0 ] && has_task && is_blocked; do
			left=$((left - 12)) # the two reads take a second each
			sleep 10
		done
		if is_blocked; then break; fi
		if "$tool" status "$id" | grep -q running; then exit 0; fi
	done
	printf '%s\n' "$said" >&2
	exit 1
)
