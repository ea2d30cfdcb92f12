# The node judges the new kernel alone. The controller is no witness: it may have died.

answers() { ping -n -c 1 -W 1 "$1" >/dev/null 2>&1; }

answering() {
	for address in "$@"; do
		if answers "$address"; then printf '%s ' "$address"; fi
	done
}

any_answers() {
	for address in $(get "$1"); do
		if answers "$address"; then return 0; fi
	done
	return 1
}

is_empty() { guests=$(running_guests) && [ -z "$guests" ]; }

# A gateway may be one of the node's own guests, which wait for the verdict.
gateways() {
	is_empty || return 0
	{ ip route; ip -6 route; } 2>/dev/null | awk '$1 == "default" && $2 == "via" && $3 !~ /^fe80/ { print $3 }'
}

peers() { grep -sv "\"$(hostname -s)\"" /etc/pve/.members | sed -n 's/.*"ip": "\([0-9a-f.:]*\)".*/\1/p' | head -n 4; }

cards() {
	for card in /sys/class/net/*; do
		if [ -e "$card/device" ] && grep -qsx up "$card/operstate"; then printf '%s ' "${card##*/}"; fi
	done
}

is_up() { ip -o link show dev "$1" 2>/dev/null | grep -q LOWER_UP; }

uplinks() {
	for link in $(ip route | sed -n 's/^default .*dev \([^ ]*\).*/\1/p'); do
		if is_up "$link"; then printf '%s ' "$link"; fi
	done
}

has_cards() {
	for link in $(get uplinks); do
		is_up "$link" || return
	done
	for card in $(get cards); do
		grep -qsx up "/sys/class/net/$card/operstate" || return
	done
}

has_booted() { systemctl is-active --quiet ssh.service ssh.socket; }
is_clustered() { [ -e /etc/corosync/corosync.conf ]; }
quorum() { timeout 10 corosync-quorumtool -s -i 2>/dev/null; }
votes() { echo "$status" | awk -F ': *' -v key="$1" '$1 == key { split($2, word, " "); print word[1] }'; }

can_be_spared() {
	own=$(echo "$status" | awk '/\(local\)/ { print $2 }')
	total=$(votes 'Total votes')
	[ -n "$own" ] && [ "$total" = "$(votes 'Expected votes')" ] && [ $((total - own)) -ge "$(votes Quorum)" ]
}

# Prints well, bad, or unclear for trouble that the old kernel would not cure.
verdict() {
	status= single=true
	if is_clustered; then
		status=$(quorum)
		[ "$(votes 'Expected votes')" = 1 ] || single=false
	fi
	if ! $single && [ "$(votes Quorate)" = Yes ]; then
		# All nodes vote and none answers at its address: the management network is gone.
		if [ -z "$(get peers)" ] || any_answers peers || any_answers gateways; then echo well
		elif can_be_spared; then echo bad
		else echo well; fi
	elif ! has_booted; then
		echo bad
	elif $single; then
		if any_answers gateways; then echo well
		elif [ -z "$(get gateways)" ] && has_cards; then echo well
		else echo bad; fi
	elif [ -n "$status" ] && [ "$(votes Nodes)" != 1 ]; then
		echo unclear # corosync works, and too many others are down
	elif ! has_cards; then
		echo bad
	elif any_answers peers; then
		if [ -n "$status" ]; then echo bad; else echo unclear; fi
	elif any_answers gateways || [ -z "$(get peers)$(get gateways)" ]; then
		echo unclear # the others are down
	else
		echo bad
	fi
}

seconds_up() { cut -d . -f 1 /proc/uptime; }
allow() { deadline=$(($(seconds_up) + $1)) pauses=$(($1 / 2)); }
pause() { [ "$(seconds_up)" -lt "$deadline" ] && [ "$pauses" -gt 0 ] && pauses=$((pauses - 1)) && sleep 2; }
is_marked() { grep -q ' @mark@ ' /proc/cmdline; }
reboot_now() { exec systemctl --no-block reboot; }

# Should pxrun not come back, the node is left with an ordinary pin, and without panic=.
rest_later() {
	systemd-run --quiet --collect --no-block --unit=pxrun-fallback-rest --on-active="$(get patience)" \
		--timer-property=AccuracySec=1s sh $self rest
}

# Whoever has chosen the new kernel in the menu is left alone, and no kernel is left twice.
on_trial() {
	[ "$(uname -r)" = "$new" ] && [ -z "$(get left)" ] || return
	[ "$way" = pin ] || is_marked
}

# Succeeds if the node must leave the new kernel.
fails_trial() {
	while found=$(verdict); [ "$found" != well ]; do
		pause || break
	done
	[ "$found" = bad ] && is_empty
}

guard() {
	set +e
	allow "$(get patience)"
	if on_trial && fails_trial; then
		echo "kernel $new has not brought up the system and its network: returning to $old"
		if [ "$way" = pin ]; then
			sh $self retreat && add left yes && reboot_now
		elif [ -e "$unit" ]; then
			# The attempt is spent even if nothing can be written, as in emergency mode.
			add left yes
			timeout -s KILL 30 sh $self count
			reboot_now
		fi
	fi
	until has_booted; do pause || break; done
	timeout -s KILL 60 sh $self count
	[ -e "$unit" ] || exit 0
	rest_later
	: >$judged
}
