# A container stays stopped if it does not run, and neither the boot, HA nor a drain record starts it.
stays_stopped() {
	id=${1#guest:}
	[ "$id" != "$1" ] && ! grep -qsE "/lxc/$id/command|^onboot: 1|^ct: $id\$|\"ct:$id\"" \
		/proc/net/unix "/etc/pve/local/lxc/$id.conf" /etc/pve/ha/resources.cfg /var/lib/pxrun/rolling.json
}
# Prints $path, the target of its symbolic links, and the mounts below it if $options has rbind. A dead share can block realpath.
reached_folders() {
	# shellcheck disable=SC2059 # the format turns \040 into a blank
	target=$(timeout -s KILL 1 realpath -m "$(printf "$path")" 2>/dev/null | sed 's/ /\\040/g')
	printf '%s\n' "$path" "${target:=$path}"
	case $options in *rbind*) grep -F " $target/" /proc/mounts | cut -d ' ' -f 2 ;; esac
}
print_bound() {
	while read -r options user path node; do
		stays_stopped "$user" && continue
		# The system mounts its own folders.
		reached_folders | uniq | grep -vE '^/(dev|proc|sys|run|tmp|etc.pve|var.lib.lxcfs)(/|$)' | while read -r at; do
			printf '%s\n' "bound $user $at $node"
		done
	done
}
# The folders of the node that its containers bind, and those of directory mappings: bound USER PATH [NODE].
host_paths=$(grep -s '' /dev/null /etc/pve/mapping/directory.cfg /etc/pve/local/lxc/*.conf | awk '
	function option(name, text) {
		text = $0
		sub(".*" name "=", "", text)
		sub(/,.*/, "", text)
		return text
	}
	# Blanks are written as in /proc/mounts.
	function bind(user, path, node, options) {
		gsub(/ /, "\\040", path)
		if (path ~ /^\//) print "bind," options, user, path, node
	}
	sub(/^[^:]*\.cfg:/, "") {
		if ($1 == "map") bind(mapping, option("path"), option("node"))
		if (/^[[:alpha:]]/) mapping = "mapping:" $1
		next
	}
	{
		guest = $0
		sub(/\.conf:.*/, "", guest)
		sub(/.*\//, "guest:", guest)
		sub(/^[^:]*:/, "")
	}
	# A start applies the pending options, but not those of snapshots.
	/^\[/ { snapshot[guest] = $1 != "[pve:pending]" }
	snapshot[guest] { next }
	sub(/^(rootfs|mp[0-9]+): */, "volume=") { bind(guest, option("volume")) }
	sub(/^lxc\.mount\.entry *[:=]/, "") { bind(guest, $1, "", $4) }' | print_bound)
