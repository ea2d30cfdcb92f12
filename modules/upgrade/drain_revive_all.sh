# revive_all HOME FATES, with the ledger on standard input
revive_all() {
	failed= failure=1
	here=$(running_guests) # this needs neither Perl nor /etc/pve
	# The QEMU of a backup may not run its guest, so revive has to ask it.
	in_backups=$(timeout -k 1 10 sh -c 'grep -ls "^lock: backup" /etc/pve/local/qemu-server/*.conf' </dev/null)
	for config in $in_backups; do
		here=$(printf '%s\n' "$here" | grep -vx "vm:$(basename "$config" .conf)")
	done
	entries=$(tr '{' '\n' | sed -nE "s/^\"sid\":\"((vm|ct):[0-9]+)\".*\"fate\":\"($2)\"(,\"to\":\"([^\"]*)\")?.*/\1=\5/p")
	for entry in $entries; do
		if printf '%s\n' "$here" | grep -qx "${entry%=*}"; then
			report_guest "${entry%=*}" '' >&7
			continue
		fi
		later_entries=${entries#*"$entry"}
		why=$(revive "${entry%=*}" "$1" "${entry#*=}" 2>&1 >/dev/null) && continue
		[ $? != "$locked" ] || failure=$locked
		failed="${failed:+$failed; }$why"
	done
	[ -z "$failed" ] || { echo "$failed"; return "$failure"; }
}
