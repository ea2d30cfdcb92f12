called() {
	sed 's/^[[:space:]]*#.*//' "$@" 2>/dev/null | grep -oE '[A-Za-z0-9_./+-]+' | sort -u | while read -r w; do
		case $w in /dev/*|/proc/*|/sys/*|/mnt/*|/etc/init.d/frr|/usr/lib/frr/*) continue;; /*) set -- "$w";;
		*) set -- "/usr/local/bin/$w" "/usr/local/sbin/$w";; esac
		for f in "$@"; do
			[ -f "$f" ] || continue
			case $f in *.sh) echo "$f";; *) read -r first <"$f"; case $first in '#!'*) echo "$f";; esac;; esac
		done
	done
}
all=$(for f in /etc/network/if-*up.d/*; do if [ -f "$f" ] && [ -x "$f" ]; then echo "$f"; fi; done
for f in /etc/systemd/system/networking.service.d/*.conf; do if [ -f "$f" ]; then echo "$f"; fi; done
sourced=$(awk '$1 == "source" { print $2 }' /etc/network/interfaces 2>/dev/null)
lines=$(grep -hsE '^[[:space:]]*(pre-|post-)?up[[:space:]]' \
	/etc/network/interfaces /etc/network/interfaces.new /etc/network/interfaces.d/* $sourced)
[ -z "$lines" ] || printf '%s\n' "$lines" | called)
[ -n "$all" ] || exit 0
new=$all
for level in 2 3; do
	new=$(called $new | grep -vxF -e "$all") || break
	all=$(printf '%s\n' "$all" "$new")
done
with_frr=$(grep -l frr $all 2>/dev/null)
[ -z "$with_frr" ] || for f in $(echo "$with_frr" | sort -u); do awk -v f="$f" '{ print "hook", f, $0 }' "$f"; done
if [ -f /etc/network/interfaces.new ]; then
	awk '$1 ~ /^(pre-|post-)?up$/ { print "hook /etc/network/interfaces.new", $0 }' /etc/network/interfaces.new
fi
