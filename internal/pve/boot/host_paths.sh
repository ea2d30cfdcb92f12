# Drops the lines of containers that stay stopped: they do not run, and neither the boot, HA nor a drain record starts them.
without_idle_guests() {
	while read -r word user rest; do
		id=${user#guest:}
		[ "$id" = "$user" ] || grep -qsE "/lxc/$id/command|^onboot: 1|^ct: $id\$|\"ct:$id\"" \
			/proc/net/unix "/etc/pve/local/lxc/$id.conf" /etc/pve/ha/resources.cfg /var/lib/pxrun/rolling.json || continue
		printf '%s\n' "$word $user $rest"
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
	# Blanks are written as in /proc/mounts. The system mounts its own folders.
	function bind(user, path, node) {
		gsub(/ /, "\\040", path)
		if (path ~ /^\// && path !~ /^\/(dev|proc|sys|run|tmp|etc.pve|var.lib.lxcfs)(\/|$)/) print "bound", user, path, node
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
	sub(/^lxc\.mount\.entry *[:=]/, "") { bind(guest, $1) }' | without_idle_guests)
