ha_manager() {
	tries=0
	until said=$(ha-manager "$@" 2>&1); do
		tries=$((tries + 1))
		case $said in *"got lock request timeout"*) [ "$tries" -ge 14 ] || continue;; esac
		printf '%s\n' "$said" >&2
		return 1
	done
}
