# revive_all HOME FATES, with the ledger on standard input
revive_all() {
	failed=
	here=$(running_guests) # this needs neither Perl nor /etc/pve
	for entry in $(tr '{' '\n' | sed -nE "s/^\"sid\":\"((vm|ct):[0-9]+)\".*\"fate\":\"($2)\"(,\"to\":\"([^\"]*)\")?.*/\1=\5/p"); do
		if printf '%s\n' "$here" | grep -qx "${entry%=*}"; then continue; fi
		why=$(revive "${entry%=*}" "$1" "${entry#*=}" 2>&1 >/dev/null) || failed="${failed:+$failed; }$why"
	done
	[ -z "$failed" ] || { echo "$failed"; return 1; }
}
