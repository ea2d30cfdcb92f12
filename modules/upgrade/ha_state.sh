ha_state() {
	present /etc/pve/ha/resources.cfg || return 0
	resources=$(read_file /etc/pve/ha/resources.cfg) || return 1
	section=$(printf '%s\n' "$resources" | sed -n "/^${1%:*}: *${1#*:} *\$/,/^\$/p") || return 1
	[ -n "$section" ] || return 0
	state=$(printf '%s\n' "$section" | sed -n 's/^[[:space:]]*state[[:space:]]*\([a-z]*\).*/\1/p')
	echo "${state:-started}"
}
