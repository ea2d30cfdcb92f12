# revive_all HOME FATES, with the ledger on standard input
revive_all() {
	failed= failure=1
	here=$(running_guests) # this needs neither Perl nor /etc/pve
	for entry in $(tr '{' '\n' | sed -nE "s/^\"sid\":\"((vm|ct):[0-9]+)\".*\"fate\":\"($2)\"(,\"to\":\"([^\"]*)\")?.*/\1=\5/p"); do
		if printf '%s\n' "$here" | grep -qx "${entry%=*}"; then
			report_guest "${entry%=*}" '' >&7
			continue
		fi
		why=$(revive "${entry%=*}" "$1" "${entry#*=}" 2>&1 >/dev/null) && continue
		[ $? != "$locked" ] || failure=$locked
		failed="${failed:+$failed; }$why"
	done
	[ -z "$failed" ] || { echo "$failed"; return "$failure"; }
}
