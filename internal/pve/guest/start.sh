# report_guest SID NODE [CAUSE] tells pxrun why a guest is down, or without a cause that the guest is running.
report_guest() { printf 'pxrun-guest: %s@%s %s\n' "$1" "$2" "${3:-}"; }

# has_backup and has_task ID test for running tasks. A backup of several guests has no ID, and a console locks nothing.
has_backup() { grep -qsE '^UPID(:[^:]*){4}:vzdump:[^ ]* [01]$' /var/log/pve/tasks/active; }
has_task() { grep -sE "^UPID(:[^:]*){5}:$1:[^ ]* [01]\$" /var/log/pve/tasks/active | grep -qv 'proxy:'; }

lock_of() { sed -n '/^\[/q; s/^lock: //p' /etc/pve/local/*/"$1.conf" 2>/dev/null; }

# is_held TOOL ID tests whether a running task keeps a guest from starting, and sets the variable lock. A container
# cannot start during its backup. A VM can, once the backup has started QEMU and the status is no longer "stopped".
is_held() {
	lock=$(lock_of "$2")
	case $lock in
	'' | suspended | mounted) return 1 ;;
	backup | snapshot | snapshot-delete) has_backup || has_task "$2" || return 1 ;;
	*) has_task "$2" || return 1 ;;
	esac
	"$1" status "$2" | grep -q stopped
}

# report_failed_start TOOL ID CAUSE
report_failed_start() {
	case $1 in *pct) report_guest "ct:$2" '' "$3" ;; *) report_guest "vm:$2" '' "$3" ;; esac
}

# await_unlock TOOL ID [SECONDS] waits while a guest is held. It reports the guest after ten seconds, and ends with the
# status locked_status after SECONDS.
await_unlock() (
	waited=0
	while is_held "$1" "$2"; do
		cause="guest $2 is locked ($lock) by a running task, and cannot start until that task ends"
		[ "$waited" != 10 ] || report_failed_start "$1" "$2" "$cause"
		[ "$waited" -lt "${3:-10}" ] || { echo "$cause" >&2; exit "$locked_status"; }
		sleep 10
		waited=$((waited + 10))
	done
)

# start_guest TOOL ID [SECONDS] starts a guest after await_unlock. It retries, because a backup may begin at any time.
start_guest() (
	for _ in 1 2 3 4 5; do
		await_unlock "$@" || exit
		if said=$("$1" start "$2" 2>&1); then
			[ -z "$said" ] || printf '%s\n' "$said"
			exit 0
		fi
		case $said in
		*"already running"* | *"is locked ("* | *"can't lock file"*) sleep 2 ;;
		*) break ;;
		esac
		if is_held "$1" "$2"; then continue; fi
		case $("$1" status "$2") in
		*running*) exit 0 ;;
		*stopped*) [ -z "$lock" ] || [ "$lock" != "$(lock_of "$2")" ] || break ;; # No task will remove this lock.
		esac
	done
	report_failed_start "$1" "$2" "$(printf '%s\n' "${said:-$1 start failed}" | tail -n 1)"
	printf '%s\n' "$said" >&2
	exit 1
)
