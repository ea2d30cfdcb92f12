# list ID… prints "@ ID STATUS" and the backups of each storage. All are asked at once, and printed in their order.
# pveproxy is not used, since a dead share would block one of its few workers with each call. cat stands between us and
# a pvesh that cannot be killed.
list() {
	[ $# -gt 0 ] || return 0
	(shift; list "$@") | {
		out=$(timeout -s KILL 8 sh -c 'pvesh get "$1" --content backup --output-format json 2>&1 | cat' \
			sh "/nodes/localhost/storage/$1/content" </dev/null)
		printf '\n@ %s %s\n%s\n' "$1" "$?" "$out"
		cat
	}
}
# remote names the enabled storages for backups that are on a server or shared. It only saves a round trip: a storage
# that it misses is asked for by name.
remote() {
	timeout -s KILL 2 awk '
		function flush() { if (backup && far && !off) print id }
		/^[a-z]/ { flush(); id = $2; backup = ($1 == "pbs:"); far = 0; off = 0 }
		$1 == "content" && /backup/ { backup = 1 }
		$1 == "server" || $1 == "monhost" || ($1 == "shared" && $2 != "0") { far = 1 }
		$1 == "disable" && $2 != "0" { off = 1 }
		END { flush() }' /etc/pve/storage.cfg
}
