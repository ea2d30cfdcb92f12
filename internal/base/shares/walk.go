package shares

// Walk defines `walk PATH COMMAND`, which follows a path as the kernel does, and calls the command with the location and
// text of each link. It succeeds when it comes to one of the mount points in $stops, each written as <PATH>, and does not
// touch that. `enter` then lets later walks pass this point, $at.
const Walk = `entered=
walk() {
	rest=$1/ at= hops=0
	while [ -n "$rest" ] && [ $hops -le 40 ]; do
		part=${rest%%/*} rest=${rest#*/}
		case $part in '' | .) continue ;; ..) at=${at%/*} && continue ;; esac
		at=$at/$part
		case $entered in *"<$at>"*) continue ;; esac
		case $stops in *"<$at>"*) return 0 ;; esac
		[ -L "$at" ] || continue
		to=$(readlink -- "$at") || exit
		"$2" "$at" "$to"
		case $to in /*) at= ;; *) at=${at%/*} ;; esac
		rest=$to/$rest hops=$((hops + 1))
	done
	return 1
}
enter() { entered="$entered<$at>"; }
`

// Need defines `need_shares PATH`. If a share on the way to the path is dead, it prints "dead POINT" and ends the
// script. The system's own folders start no program.
const Need = Walk + `need_shares() {
	case $1 in /etc/* | /boot/* | /run/* | /usr/*) return ;; esac
	stops=$(sed -nE 's/\\040/\t/g; s/^[^ ]+ ([^ ]+) (` + kinds + `) .*/<\1>/; s/\t/ /g; /^</p' /proc/mounts 2>/dev/null)
	while [ -n "$stops" ] && walk "$1" :; do
		{ timeout -s KILL 10 stat -f -- "$at"; } >/dev/null 2>&1 </dev/null
		if [ $? = 137 ]; then
			printf 'dead %s\n' "$at"
			exit 0
		fi
		enter
	done
}
`
