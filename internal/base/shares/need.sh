need_shares() {
	case $1 in /etc/* | /boot/* | /run/* | /usr/*) return ;; esac
	stops=$(sed -nE 's/\\040/\t/g; s/^[^ ]+ ([^ ]+) (@kinds@) .*/<\1>/; s/\t/ /g; /^</p' /proc/mounts 2>/dev/null)
	while [ -n "$stops" ] && walk "$1" :; do
		{ timeout -s KILL 10 stat -f -- "$at"; } >/dev/null 2>&1 </dev/null
		if [ $? = 137 ]; then
			printf 'dead %s\n' "$at"
			exit 0
		fi
		enter
	done
}
