entered=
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
