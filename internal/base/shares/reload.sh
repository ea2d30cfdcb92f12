dead_share_in_fstab() (
	while read -r source at kind _; do
		is_share "$kind" || continue
		grep -qF -e "$at" -e "$source" /etc/fstab || continue
		timeout -s KILL 1 stat -f -- "$(printf '%s\n' "$at" | sed 's/\\040/ /g')" </dev/null || [ $? != 137 ] || exit 0
	done </proc/mounts
	exit 1
)
wrap_generator() (
	umask 022
	wrapper=/var/lib/pxrun/fstab-generator
	link=/run/systemd/system-generators/systemd-fstab-generator
	[ -x "/lib${link#/run}" ] && ! grep -qs 1 /sys/fs/selinux/enforce || exit
	for own in "$link" "/etc${link#/run}" "/usr/local/lib${link#/run}"; do
		[ ! -e "$own" ] || [ "$own" -ef "$wrapper" ] || exit
	done
	mkdir -p "${wrapper%/*}" "${link%/*}" /run/pxrun-generator || exit
	new=$(mktemp "$wrapper.XXXXXX") || exit
	if ! { generator_text >"$new" && chmod 755 "$new" && [ -x "$new" ] && mv -f "$new" "$wrapper"; }; then
		rm -f "$new"
		exit 1
	fi
	mktemp /run/pxrun-generator/XXXXXX && ln -sf "$wrapper" "$link"
)
past_dead_shares() {
	if ! dead_share_in_fstab >/dev/null 2>&1 || ! pxrun_claim=$(wrap_generator 2>/dev/null); then
		"$@"
		return
	fi
	pxrun_status=0
	"$@" || pxrun_status=$?
	rm -f "$pxrun_claim"
	if rmdir /run/pxrun-generator 2>/dev/null; then
		rm -f /run/systemd/system-generators/systemd-fstab-generator
	fi
	return "$pxrun_status"
}
