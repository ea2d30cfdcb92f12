# $stop identifies the stop, $record is its file, $dir the folder of this order. Times are seconds since the order began.
# What was slept has passed, whatever the clock says.
clock() { read -r now _ </proc/uptime; now=$((${now%.*} - began)); [ "$now" -ge "$slept" ] || now=$slept; }
nap() { sleep 1; slept=$((slept + 1)); }
began=0 slept=0; clock; began=$now

note() { mkdir -p "${record%/*}" && echo "$stop $1 $2 open" >>"$record"; }

# An order ends when its folder is removed.
obey() { [ -z "$ordered" ] || [ -d "$dir" ] || exit 0; }

# await NAME TIME waits for the controller's signal or for the time.
await() {
	while :; do
		obey
		clock
		if [ -e "$dir/$1" ] || [ "$now" -ge "$2" ]; then return; fi
		nap
	done
}

# await_dpkg TIME lets an installation end: a node with half a kernel may not boot again.
await_dpkg() {
	while clock; [ "$now" -lt "$1" ] && pgrep -x 'dpkg|apt|apt-get' >/dev/null; do await never $((now + 1)); done
}

# The agent has the master freeze its resources before it ends: nothing is moved, restarted or fenced afterwards.
stop_ha() { systemctl stop pve-ha-lrm && systemctl stop pve-ha-crm; }

# ask GUEST SECONDS requests a shutdown. qm and pct would pass that on to HA, and refuse some locks.
ask() {
	id=${1#*:}
	if ! grep -qsE "^(vm|ct): *$id *\$" /etc/pve/ha/resources.cfg; then
		case $1 in
		vm:*) qm shutdown "$id" --skiplock 1 --timeout "$2" && return ;;
		ct:*) pct shutdown "$id" --timeout "$2" && return ;;
		esac
	fi
	case $1 in
	vm:*) qm guest cmd "$id" shutdown || echo system_powerdown | qm monitor "$id" ;;
	ct:*) lxc-stop -n "$id" --nokill --timeout "$2" ;;
	esac
}

# cut_off GUEST SIGNAL needs neither /etc/pve nor a lock.
cut_off() {
	case $1 in
	vm:*) read -r pid <"/run/qemu-server/${1#*:}.pid" && kill "-$2" "$pid" ;;
	ct:*) lxc-stop -n "${1#*:}" --kill ;;
	esac
}

# down TIME HOW KEEP shuts down all guests but those in KEEP, also those that start meanwhile. With HOW=hard it cuts off
# what still runs at TIME; otherwise it prints those and fails.
down() {
	asked=' ' signal=TERM
	while :; do
		obey
		left=
		for g in $(running_guests); do
			case " $3 $left " in *" $g "*) ;; *) left="$left $g" ;; esac
		done
		[ -n "$left" ] || return 0
		clock
		for g in $left; do
			case $asked in *" $g "*) continue ;; esac
			asked="$asked$g "
			note ran "$g"
			ask "$g" "$(($1 > now ? $1 - now : 1))" </dev/null >/dev/null 2>&1 &
		done
		if [ "$now" -ge "$1" ]; then
			if [ "$2" != hard ] || [ "$now" -ge $(($1 + 4)) ] && [ "$2$signal" != hardTERM ]; then
				echo "still running:$left" >&2
				return 1
			fi
			for g in $left; do
				note hard "$g"
				cut_off "$g" "$signal" </dev/null >/dev/null 2>&1 &
			done
			signal=KILL
			nap
		fi
		nap
	done
}

# keep_down TIME KEEP waits, and shuts down what starts meanwhile, such as on a node that has just booted.
keep_down() {
	while clock; [ "$now" -lt "$1" ]; do down "$1" soft "$2" 2>/dev/null && nap; done
}

# outrun_watchdog SECONDS: without quorum HA cannot stop, and its watchdog resets the node. Disarming that would let guests
# run twice. So all guests shut down at once, and the node is off before the reset.
outrun_watchdog() {
	lost= warned=
	while [ -d /run/watchdog-mux.active ]; do
		obey
		clock
		if grep -qs '"quorate": 0' /etc/pve/.members; then lost=${lost:-$now}; else lost=; fi
		if [ -n "$lost" ] && [ "$now" -ge $((lost + $1)) ]; then
			down "$now" hard ''
			touch "$going"
			nap; nap
			exec systemctl poweroff --force
		elif [ -n "$lost" ] && [ -z "$warned" ] && [ "$now" -ge $((lost + 5)) ]; then
			warned=1
			down 0 soft '' 2>/dev/null
		fi
		nap
	done
}
