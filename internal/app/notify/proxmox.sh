# send a notification
#
# The arguments are the command that sends with the template "pxrun". No template of Proxmox VE takes a free subject, and from 9.3 on
# a template must be in one of two folders. All versions of pxrun share the files, so another content needs another name.
shipped=/usr/share/pve-manager/templates/default
overrides=/etc/pve/notification-templates/default
umask 022

# An existing file stays. A new one is renamed into place, because another sender may be reading.
install_in() {
	mkdir -p "$1" || return
	for part in subject body; do
		file=$1/pxrun-$part.txt.hbs
		[ -s "$file" ] || { printf '{{%s}}' "$part" >"$1/.pxrun.$$" && mv -f "$1/.pxrun.$$" "$file"; } || {
			rm -f "$1/.pxrun.$$"
			return 1
		}
	done
}

# Runs a command that sees the templates in a tmpfs of its own, for a disk that is full or read-only.
from_memory() {
	unshare --mount --propagation slave sh -c 'mount -n -t tmpfs pxrun "$1" && printf "{{subject}}" >"$1/pxrun-subject.txt.hbs" &&
		printf "{{body}}" >"$1/pxrun-body.txt.hbs" && shift && exec "$@"' sh "$shipped" "$@"
}

if cause=$(install_in "$shipped" 2>&1); then
	exec "$@"
elif from_memory true 2>/dev/null; then
	from_memory "$@"
# This folder is the last choice, because it needs quorum. pmxcfs must answer: a file in its bare mount point would keep it from starting.
elif other=$(perl -MPVE::Notify -e 'PVE::Notify::read_config()' 2>&1 && install_in "$overrides" 2>&1); then
	exec "$@"
else
	echo "cannot write the notification template to $shipped ($cause), or to $overrides ($other)" >&2
	exit 1
fi
